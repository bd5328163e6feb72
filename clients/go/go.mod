module headroom.example/headroom

go 1.27

require (
	github.com/dchest/siphash v1.2.3
	github.com/felixge/httpsnoop v1.1.0
	github.com/tinylib/msgp v1.6.5
)

require github.com/philhofer/fwd v1.2.1 // indirect
