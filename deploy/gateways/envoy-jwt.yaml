# Envoy at the edge, counting by the claims of a verified JWT: envoy -c envoy-jwt.yaml
# Fill in your issuer, your audience, and a file with the issuer's public keys. A request without a valid token gets 401.
# Each node needs listen.grpc, and `envoy: {native_domains: [edge]}` to decide by its limits file.
# When Headroom is down, requests with a valid token pass unlimited. To refuse them with 500, set failure_mode_deny to true.
static_resources:
  listeners:
    - address: {socket_address: {address: 0.0.0.0, port_value: 8000}}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: edge
                use_remote_address: true # the client is the peer, whatever X-Forwarded-For says
                common_http_protocol_options: {headers_with_underscores_action: DROP_HEADER} # CGI reads X_User as X-User
                local_reply_config: # the statuses of api.refusals
                  mappers:
                    - status_code: 402
                      filter:
                        metadata_filter:
                          match_if_key_not_found: false
                          matcher: {filter: envoy.filters.http.ratelimit, path: [{key: headroom_status}], value: {string_match: {exact: "402"}}}
                    - status_code: 403
                      filter:
                        metadata_filter:
                          match_if_key_not_found: false
                          matcher: {filter: envoy.filters.http.ratelimit, path: [{key: headroom_status}], value: {string_match: {exact: "403"}}}
                route_config:
                  virtual_hosts:
                    - name: app
                      domains: ["*"]
                      routes:
                        - {match: {prefix: /}, route: {cluster: app}}
                      rate_limits: # the attributes ip, host, path, method, user and plan
                        - actions: [{remote_address: {}}]
                        - actions: [{request_headers: {descriptor_key: ":authority", header_name: ":authority"}}]
                        - actions: [{request_headers: {descriptor_key: ":path", header_name: ":path"}}]
                        - actions: [{request_headers: {descriptor_key: ":method", header_name: ":method"}}]
                        - actions: # only a filter can write metadata, so no header of the client's gets here
                            - metadata:
                                descriptor_key: user
                                metadata_key: {key: envoy.filters.http.jwt_authn, path: [{key: claims}, {key: sub}]}
                        - actions: # a claim that is missing, or is no string, gives no attribute
                            - metadata:
                                descriptor_key: plan
                                metadata_key: {key: envoy.filters.http.jwt_authn, path: [{key: claims}, {key: plan}]}
                        - apply_on_stream_done: true # frees the request's slots, if it took any
                          actions:
                            - metadata:
                                descriptor_key: headroom_leases
                                metadata_key: {key: envoy.filters.http.ratelimit, path: [{key: headroom_leases}]}
                http_filters:
                  - name: envoy.filters.http.jwt_authn # must come before the rate limit filter
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
                      providers:
                        login:
                          issuer: https://login.example
                          audiences: [shop-api]
                          local_jwks: {filename: /etc/headroom/jwks.json}
                          require_expiration: true
                          subjects: {safe_regex: {regex: ".+"}} # without `sub`, no limit by user would apply
                          from_headers: [{name: Authorization, value_prefix: "Bearer "}] # and never from the query
                          payload_in_metadata: claims
                          # The application gets the user that was counted, in place of the Authorization header.
                          claim_to_headers: [{header_name: x-user, claim_name: sub}]
                      rules:
                        - {match: {prefix: /}, requires: {provider_name: login}}
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: edge
                      timeout: 4s # for all three tries
                      failure_mode_deny: false
                      enable_retry_after_header: true
                      enable_x_ratelimit_headers: DRAFT_VERSION_03
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service:
                          envoy_grpc: {cluster_name: headroom}
                          initial_metadata:
                            - {key: headroom-id, value: "%UNIQUE_ID%"} # so that a retry is not charged again
                            # - {key: authorization, value: Bearer TOKEN}
                          retry_policy:
                            retry_on: connect-failure,refused-stream,reset,unavailable,deadline-exceeded,resource-exhausted,internal
                            num_retries: 2
                            retry_back_off: {base_interval: 0.002s, max_interval: 1.25s} # Envoy also times a try by max_interval
                            host_selection_retry_max_attempts: 3
                            retry_host_predicate:
                              - name: envoy.retry_host_predicates.previous_hosts
                                typed_config:
                                  "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router

  clusters:
    - name: app
      load_assignment:
        cluster_name: app
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 10.0.0.9, port_value: 8080}}}

    - name: headroom
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: {http2_protocol_options: {}}
          # Envoy resets its call when a client leaves, and a node closes a connection after 2,000 resets.
          common_http_protocol_options: {max_requests_per_connection: 1000}
          http_filters: # tracers copy a client's data into these headers, and one over 64 KiB ends the connection
            - name: envoy.filters.http.header_mutation
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
                mutations:
                  request_mutations:
                    - remove_on_match: {key_matcher: {safe_regex: {regex: "sw8.*|tracestate|baggage|x-datadog-.*"}}}
            - name: envoy.filters.http.upstream_codec
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec
      circuit_breakers: # beyond a threshold Envoy does not ask, and the request passes
        thresholds: [{max_requests: 65536, max_pending_requests: 65536, max_retries: 65536}]
      health_checks:
        - {grpc_health_check: {}, interval: 1s, no_traffic_interval: 1s, timeout: 1s, unhealthy_threshold: 2, healthy_threshold: 1}
      load_assignment:
        cluster_name: headroom
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 10.0.0.1, port_value: 7404}}}
              - endpoint: {address: {socket_address: {address: 10.0.0.2, port_value: 7404}}}
              - endpoint: {address: {socket_address: {address: 10.0.0.3, port_value: 7404}}}
