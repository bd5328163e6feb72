node:   {name: a, region: eu, data: d, shutdown_delay: 5s}
listen: {rpc: "[::]:7400", api: "127.0.0.1:7403", grpc: "127.0.0.1:7404", redis: "127.0.0.1:0"}
tls:    {rpc: &files {certificate: a.pem, key: a.key, client_ca: ca.pem}, api: *files}
auth:   {tokens_file: tokens}
envoy:  {config: envoy-limits/}
