package headroomgrpc_test

import (
	"log"
	"net"

	"google.golang.org/grpc"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomgrpc"
)

func Example() {
	client, err := headroom.New(headroom.Config{Nodes: []string{"10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"}})
	if err != nil {
		log.Fatal(err)
	}
	limiter, err := headroomgrpc.New(client, headroomgrpc.Config{TrustedProxies: []string{}})
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", ":50051")
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(limiter.Unary), grpc.ChainStreamInterceptor(limiter.Stream))
	log.Fatal(server.Serve(listener))
}
