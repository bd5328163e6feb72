module headroom.example/headroom

go 1.23

require (
	github.com/dchest/siphash v1.2.3
	github.com/felixge/httpsnoop v1.0.4
	github.com/tinylib/msgp v1.5.0
)

require github.com/philhofer/fwd v1.2.0 // indirect
