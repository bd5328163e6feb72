#!/bin/bash
# headroom-ready [PORT]: the image's health check. Exits 0 if /readyz on this port of 127.0.0.1 (7402) answers 200, in
# cleartext. It is bash because the image has no HTTP client.
exec 3<>"/dev/tcp/127.0.0.1/${1:-7402}" || exit 1
printf 'GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' >&3
read -r -t 5 _ status _ <&3 && [ "$status" = 200 ] || exit 1
