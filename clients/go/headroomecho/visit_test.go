package headroomecho_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomecho"
	"headroom.example/headroom/internal/nodetest"
)

type statuses = nodetest.Statuses

// A server has a limiter that admits 5 units from each key.
type server struct {
	*echo.Echo
	limiter *headroomecho.Limiter
	log     nodetest.Log
}

// newServer leaves it to the test to call Use.
func newServer(t *testing.T) *server {
	client := nodetest.Client(t, headroom.Config{Fail: headroom.FailError}, nodetest.Start(t, `
limits:
  - {name: five, key: api_key, rate: 5/d, algorithm: sliding_log}
  - {name: plenty, key: api_key, rate: 1000/d}
`))
	s := &server{Echo: echo.New()}
	var err error
	s.limiter, err = headroomecho.New(client, headroomecho.Config{Logger: s.log.Logger()})
	nodetest.Check(t, err)
	return s
}

func usedServer(t *testing.T) *server {
	s := newServer(t)
	s.limiter.Use(s.Echo)
	return s
}

func (s *server) want(t *testing.T, target string, want statuses) {
	t.Helper()
	nodetest.WantStatuses(t, want, func() int { return get(s.Echo, target).Code })
}

func hello(c echo.Context) error { return c.String(http.StatusOK, "hello") }

// answering returns a middleware that answers the paths with this prefix itself.
func answering(prefix string, answer echo.HandlerFunc) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			if strings.HasPrefix(c.Request().URL.Path, prefix) {
				return answer(c)
			}
			return next(c)
		}
	}
}

var refusals = map[string]echo.MiddlewareFunc{
	"returned": answering("/", func(echo.Context) error { return echo.ErrUnauthorized }),
	"written":  answering("/", func(c echo.Context) error { return c.String(http.StatusUnauthorized, "wrong password") }),
}

func TestWrongPasswordsCountOnEveryRoute(t *testing.T) {
	for name, refuse := range refusals {
		for _, path := range []string{"/undeclared", "/declared", "/exempt", "/missing"} {
			t.Run(name+path, func(t *testing.T) {
				s := usedServer(t)
				s.Use(middleware.ContextTimeout(time.Hour), refuse) // The first cancels its context when it returns.
				s.GET("/undeclared", hello)
				s.GET("/declared", hello, s.limiter.Limit(headroomecho.Route{Cost: 3}))
				s.GET("/exempt", hello, s.limiter.Exempt())
				s.want(t, path, statuses{401: 5, 429: 15})
				s.log.Want(t)
			})
		}
	}
}

func TestOuterMiddlewareGetsTheErrorOfARefusedRequest(t *testing.T) {
	s, commits := newServer(t), 0
	s.HTTPErrorHandler = plainErrors
	s.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			err := next(c)
			if err == nil {
				commits++
			}
			return err
		}
	})
	s.limiter.Use(s.Echo)
	s.GET("/", hello, refusals["returned"], s.limiter.Limit(headroomecho.Route{}))
	s.want(t, "/", statuses{401: 5, 429: 2})
	if commits != 0 {
		t.Errorf("%d failed requests were taken for successes", commits)
	}
}

func TestHandlerDoesNotRunOnceTheAnswerIsARefusal(t *testing.T) {
	s, runs := usedServer(t), 0
	authenticate := func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			if err := c.NoContent(http.StatusUnauthorized); c.Response().Status == http.StatusUnauthorized {
				return err
			}
			return next(c)
		}
	}
	count := func(echo.Context) error {
		runs++
		return nil
	}
	s.GET("/", count, authenticate, s.limiter.Limit(headroomecho.Route{Limits: []string{"plenty"}}))
	if s.want(t, "/", statuses{401: 5, 429: 15}); runs != 0 {
		t.Errorf("the handler has run %d times", runs)
	}
}

func TestRefusalIsNotAppendedToAnAnswer(t *testing.T) {
	s := newServer(t)
	s.GET("/", hello, func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error { return errors.Join(hello(c), next(c)) }
	}, s.limiter.Limit(headroomecho.Route{Cost: 6}))
	if got := get(s.Echo, "/").Body.String(); got != "hello" {
		t.Errorf("got %q", got)
	}
}

func TestCatchAllDoesNotHideMiddlewareThatServes(t *testing.T) {
	for name, declare := range map[string]func(*server){
		"exempt files":     func(s *server) { s.GET("/*", hello, s.limiter.Exempt()) },
		"exempt pages":     func(s *server) { s.GET("/:page", hello, s.limiter.Exempt()) },
		"an exempt group":  func(s *server) { s.Group("", s.limiter.Exempt()).GET("/health", hello) },
		"a declared route": func(s *server) { s.Any("/*", hello, s.limiter.Limit(headroomecho.Route{Limits: []string{"plenty"}})) },
	} {
		t.Run(name, func(t *testing.T) {
			s := usedServer(t)
			s.Use(answering("/graphql", hello))
			declare(s)
			s.want(t, "/health", statuses{200: 10})
			s.log.Want(t)
			s.want(t, "/graphql", statuses{200: 5, 429: 15})
			s.log.Want(t, `path=/graphql cure="make that middleware a route`)
		})
	}
}

func TestMiddlewareServesAnExemptPrefixFreely(t *testing.T) {
	s := usedServer(t)
	s.Group("/files", middleware.Static("."), s.limiter.Exempt())
	s.want(t, "/files/go.mod", statuses{200: 20})
	s.log.Want(t)
}

func TestPreflightIsCheckedAsIfNothingWereDeclared(t *testing.T) {
	for _, path := range []string{"/get", "/any", "/group/get", "/exempt"} {
		s := usedServer(t)
		s.Use(middleware.CORS())
		declared := s.limiter.Limit(headroomecho.Route{Cost: 3, Identify: func(c echo.Context) (headroom.Attributes, bool) {
			return headroom.Attributes{"user": c.Get("user").(string)}, true
		}})
		s.GET("/get", hello, declared)
		s.Any("/any", hello, declared)
		s.Group("/group", declared).GET("/get", hello)
		s.Any("/exempt", hello, s.limiter.Exempt())
		nodetest.WantStatuses(t, statuses{204: 5, 429: 2}, func() int {
			r, answer := httptest.NewRequest(http.MethodOptions, path, nil), httptest.NewRecorder()
			r.Header = http.Header{"X-Api-Key": {"k"}, "Origin": {"https://app.example"}, "Access-Control-Request-Method": {"GET"}}
			s.ServeHTTP(answer, r)
			return answer.Code
		})
		s.log.Want(t)
	}
}

func TestMissedDeclarationWarnsOnce(t *testing.T) {
	for name, build := range map[string]func(*server, echo.MiddlewareFunc){
		"before Use": func(s *server, declared echo.MiddlewareFunc) {
			s.GET("/api/export", hello, declared)
			s.limiter.Use(s.Echo)
		},
		"wrapped": func(s *server, declared echo.MiddlewareFunc) {
			s.limiter.Use(s.Echo)
			s.GET("/api/export", hello, func(next echo.HandlerFunc) echo.HandlerFunc { return declared(next) })
		},
		"mounted": func(s *server, declared echo.MiddlewareFunc) {
			s.limiter.Use(s.Echo)
			api := echo.New()
			api.GET("/export", hello, declared)
			s.Any("/api/*", echo.WrapHandler(http.StripPrefix("/api", api)))
		},
	} {
		for kind, declare := range map[string]func(*headroomecho.Limiter) echo.MiddlewareFunc{
			"Limit": func(l *headroomecho.Limiter) echo.MiddlewareFunc {
				return l.Limit(headroomecho.Route{Limits: []string{"five"}})
			},
			"Exempt": (*headroomecho.Limiter).Exempt,
		} {
			t.Run(kind+" "+name, func(t *testing.T) {
				s := newServer(t)
				build(s, declare(s.limiter))
				s.want(t, "/api/export", statuses{200: 5, 429: 2})
				s.log.Want(t, `path=/api/export cure="call Use before you add the routes`)
			})
		}
	}
}

// plainErrors does not look whether the response is committed.
func plainErrors(err error, c echo.Context) {
	failure := err.(*echo.HTTPError)
	c.HTML(failure.Code, "sorry: "+failure.Message.(string))
}

func TestErrorHandlerAnswersRefusals(t *testing.T) {
	for _, test := range []struct {
		name, contentType, body string
		install                 func(*echo.Echo)
	}{
		{"default", "application/problem+json", `"decided_by":"five"`, func(*echo.Echo) {}},
		{"own", "text/html", "sorry: over the limit five", func(e *echo.Echo) { e.HTTPErrorHandler = plainErrors }},
		{"passing on", "application/json", `"decided_by":"five"`, func(e *echo.Echo) {
			e.HTTPErrorHandler = func(err error, c echo.Context) { e.DefaultHTTPErrorHandler(err, c) }
		}},
		{"for its own errors only", "application/problem+json", `"decided_by":"five"`, func(e *echo.Echo) {
			e.HTTPErrorHandler = func(_ error, c echo.Context) { _ = c.String(http.StatusInternalServerError, "password") }
		}},
		{"silent", "application/problem+json", `"decided_by":"five"`, func(e *echo.Echo) {
			e.HTTPErrorHandler = func(error, echo.Context) {}
		}},
	} {
		s := usedServer(t)
		test.install(s.Echo)
		s.GET("/undeclared", hello)
		s.GET("/declared", hello, s.limiter.Limit(headroomecho.Route{}))
		s.GET("/returned", hello, refusals["returned"], s.limiter.Limit(headroomecho.Route{}))
		s.GET("/written", hello, refusals["written"], s.limiter.Limit(headroomecho.Route{}))
		s.want(t, "/undeclared", statuses{200: 5})
		for _, path := range []string{"/undeclared", "/declared", "/returned", "/written"} {
			got := get(s.Echo, path)
			header, body := got.Result().Header, got.Body.String()
			if got.Code != http.StatusTooManyRequests || header.Get("RateLimit") == "" || header.Get("Retry-After") == "" ||
				!strings.HasPrefix(header.Get("Content-Type"), test.contentType) || !strings.Contains(body, test.body) ||
				strings.Contains(body, "Unauthorized") || strings.Contains(body, "password") {
				t.Errorf("%s, %s: got %d %v %q", test.name, path, got.Code, header, body)
			}
		}
	}
}
