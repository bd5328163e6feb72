"""The middleware limits the path that FastAPI routes on and the full one, however uvicorn serves the application."""
import contextlib
import socket
import threading

import fastapi
import gateway
import uvicorn
from headroom.asgi import RateLimitMiddleware
from support import PATIENT, NodeCase, new_key, until


class Routing(NodeCase):
    LIMITS = """limits:
  - {name: login, key: api_key, when: {method: POST, path: /login}, rate: 2/d}
  - {name: signups, key: api_key, when: {path: /api/signup}, rate: 2/d}
  - {name: visits, key: ip, when: {path: /visit}, rate: 2/d}
  - {name: resets, key: api_key, when: {path: "/users/*/reset"}, rate: 0/d}
"""

    def application(self, middleware=None, **options):
        app = fastapi.FastAPI(**options)
        app.post("/login")(lambda: "in")
        app.post("/signup")(lambda: "welcome")
        app.post("/visit")(lambda: "hello")
        app.post("/users/{name}/reset")(lambda: "sent")
        if middleware is not False:
            app.add_middleware(RateLimitMiddleware, nodes=self.address, **PATIENT, **middleware or {})
        return app

    def mounted(self, prefix):
        outer = fastapi.FastAPI()
        outer.mount(prefix, self.application())
        return outer

    @contextlib.contextmanager
    def serve(self, app, **options):
        server = uvicorn.Server(uvicorn.Config(app, log_level="error", proxy_headers=False, **options))
        with socket.create_server(("127.0.0.1", 0)) as listener:
            thread = threading.Thread(target=server.run, args=([listener],))
            thread.start()
            try:
                until("uvicorn has started", lambda: server.started)
                yield f"127.0.0.1:{listener.getsockname()[1]}"
            finally:
                server.should_exit = True
                thread.join()

    def assert_limited(self, app, paths, **options):
        with self.serve(app, **options) as server:
            for path in paths:
                headers = [("X-Api-Key", new_key())]
                statuses = [gateway.ask(server, path, headers, method="POST").status for _ in range(3)]
                self.assertEqual(statuses, [200, 200, 429], path)

    def test_the_root_path_of_uvicorn(self):
        self.assert_limited(self.application(), ["/login", "/%6cogin"], root_path="/api")

    def test_the_root_path_of_fastapi(self):
        paths = ["/login", "/api/login", "/%61pi/login", "/api%2Flogin"]
        self.assert_limited(self.application(root_path="/api"), paths)
        wrapped = RateLimitMiddleware(self.application(middleware=False, root_path="/api"), self.address, **PATIENT)
        self.assert_limited(wrapped, paths)

    def test_a_limit_on_the_full_path(self):
        self.assert_limited(self.application(), ["/signup"], root_path="/api")
        self.assert_limited(self.application(root_path="/api"), ["/signup", "/api/signup", "/%61pi/signup"])
        self.assert_limited(self.mounted("/api"), ["/api/signup"])

    def test_a_root_path_that_only_begins_like_the_route(self):
        self.assert_limited(self.application(root_path="/log"), ["/login", "/log/login"])

    def test_a_mount(self):
        self.assert_limited(self.mounted("/v1"), ["/v1/login", "/v%31/login"], root_path="/api")
        self.assert_limited(self.mounted("/{tenant}"), ["/acme/login", "/%C3%A9/login", "/%ff/login", "/a;b/login"])

    def test_a_line_feed_after_a_route_is_refused(self):
        """Some versions of Starlette route it to the handler."""
        for root_path in "", "/api":
            with self.serve(self.application(), root_path=root_path) as server:
                self.assertEqual(gateway.ask(server, "/login%0A", method="POST").status, 400)
        with self.serve(self.mounted("/v1")) as server:  # The outer application may find no mount for it.
            self.assertIn(gateway.ask(server, "/v1/login%0A", method="POST").status, (400, 404))

    def test_a_fragment_is_refused(self):
        """With h11, uvicorn takes "#" for a letter of the path."""
        with self.serve(self.application(), http="h11") as server:
            self.assertEqual([gateway.ask(server, path, [("X-Api-Key", new_key())], method="POST").status
                              for path in ("/users/a/reset", "/users/a#/reset", "/visit?#&key=k")], [429, 400, 400])

    def test_without_trusted_proxies_a_client_behind_a_balancer_cannot_choose_its_address(self):
        for options, expected in ({}, [200, 200, 200]), ({"trusted_proxies": []}, [200, 200, 429]):
            with self.serve(self.application(options)) as server:
                self.assertEqual([gateway.ask(server, "/visit", [("X-Forwarded-For", f"198.51.100.{n}")],
                                              method="POST").status for n in range(3)], expected)
