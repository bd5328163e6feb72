package routes

import (
	"net/http"
	"testing"

	"github.com/labstack/echo/v4"
	"go.opentelemetry.io/contrib/instrumentation/github.com/labstack/echo/otelecho"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomecho"
	"headroom.example/headroom/internal/nodetest"
)

func newEcho(byAddress, byCustomer *headroomecho.Limiter, app echoApplication) *echo.Echo {
	e := echo.New()
	e.GET("/health", app.health) // Free.
	api := e.Group("", byAddress.Limit(headroomecho.Route{}), app.authenticate)
	api.GET("/api/billing", app.billing) // Limited only by address.
	api.POST("/api/export", app.export, byCustomer.Limit(headroomecho.Route{Cost: 10}))
	api.Use(byCustomer.Limit(headroomecho.Route{})) // For the routes below, and for 404.
	api.GET("/api/items", app.items)
	return e
}

type echoApplication struct {
	health, billing, export, items echo.HandlerFunc
	authenticate                   echo.MiddlewareFunc
}

func identify(c echo.Context) (headroom.Attributes, bool) {
	user := userOf(c.Request())
	return headroom.Attributes{"customer": user.id, "plan": user.plan}, true
}

func newEchoLimiter(t *testing.T, client *headroom.Client, cfg headroomecho.Config) *headroomecho.Limiter {
	limiter, err := headroomecho.New(client, cfg)
	nodetest.Check(t, err)
	return limiter
}

func TestEchoLayout(t *testing.T) {
	testLayout(t, http.StatusNotFound, func(t *testing.T, client *headroom.Client) http.Handler {
		byAddress := newEchoLimiter(t, client, headroomecho.Config{Limits: []string{"per-address"}})
		byCustomer := newEchoLimiter(t, client, headroomecho.Config{Limits: []string{"per-customer"}, Identify: identify})
		handler := echo.WrapHandler(ok)
		e := newEcho(byAddress, byCustomer, echoApplication{handler, handler, handler, handler, echo.WrapMiddleware(authenticate)})
		e.Use(otelecho.Middleware("test"))
		return e
	})
}

func TestEchoFindsDeclarationsBehindATracer(t *testing.T) {
	var log nodetest.Log
	limiter := newEchoLimiter(t, start(t, limits), headroomecho.Config{Limits: []string{"per-customer"}, Logger: log.Logger()})
	e := echo.New()
	limiter.Use(e)
	e.Use(otelecho.Middleware("test"))
	api := e.Group("/api", echo.WrapMiddleware(authenticate))
	api.Any("/export", echo.WrapHandler(ok), limiter.Limit(headroomecho.Route{Cost: 10, Identify: identify}))
	wantStatuses(t, e, "POST /api/export", "pro", statuses{200: 25, 429: 2})
	log.Want(t)
}

func TestEchoKeyFromPathKeepsItsCase(t *testing.T) {
	testKeyFromPath(t, func(client *headroom.Client) http.Handler {
		e := echo.New()
		newEchoLimiter(t, client, headroomecho.Config{}).Use(e)
		e.GET("/api/customers/:id/items", echo.WrapHandler(ok))
		return e
	})
}
