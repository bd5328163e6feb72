module headroom.example/adapter

go 1.24.0

require (
	github.com/labstack/echo/v4 v4.13.4
	google.golang.org/grpc v1.80.0
	headroom.example/headroom v0.0.0
	headroom.example/headroom/headroomecho v0.0.0
	headroom.example/headroom/headroomgrpc v0.0.0
)

require (
	github.com/dchest/siphash v1.2.3 // indirect
	github.com/felixge/httpsnoop v1.0.4 // indirect
	github.com/labstack/gommon v0.4.2 // indirect
	github.com/mattn/go-colorable v0.1.14 // indirect
	github.com/mattn/go-isatty v0.0.20 // indirect
	github.com/philhofer/fwd v1.2.0 // indirect
	github.com/tinylib/msgp v1.5.0 // indirect
	github.com/valyala/bytebufferpool v1.0.0 // indirect
	github.com/valyala/fasttemplate v1.2.2 // indirect
	golang.org/x/crypto v0.47.0 // indirect
	golang.org/x/net v0.49.0 // indirect
	golang.org/x/sys v0.40.0 // indirect
	golang.org/x/text v0.33.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20260120221211-b8f7ae30c516 // indirect
	google.golang.org/protobuf v1.36.11 // indirect
)

replace (
	headroom.example/headroom => ../../../../clients/go
	headroom.example/headroom/headroomecho => ../../../../clients/go/headroomecho
	headroom.example/headroom/headroomgrpc => ../../../../clients/go/headroomgrpc
)
