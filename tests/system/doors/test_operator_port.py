"""The operator's port: HTTP as probes and scrapers speak it, and metrics of all doors and workers."""
import concurrent.futures
import re
import socket

import door_clients as doors
from door_clients import ALLOWED, DOORS, TOKENS, case

H = f"Host: a\r\nAuthorization: Bearer {TOKENS['read']}\r\n"
LIVE = f"GET /livez HTTP/1.1\r\n{H}"
OTHER = f"GET /a HTTP/1.1\r\n{H}\r\n"
POST = f"POST /livez HTTP/1.1\r\n{H}"
CHUNKED = "Transfer-Encoding: chunked\r\n\r\n"

# What is sent, and the statuses that come back. A 404 at the end shows that the connection stayed open.
ROWS = [
    *((f"{line} HTTP/1.1\r\n{H}\r\n", [status, 404]) for line, status in {
        "GET /livez": 200, "GET /readyz": 200, "HEAD /livez": 200, "GET /livez?full=1": 200, "GET http://a/livez": 200,
        "GET http://a": 404, "GET HTTP://A:1/livez?q": 200, "GET /livez/": 404, "GET /live": 404, "GET /": 200,
        "GET /LIVEZ": 404, "POST /livez": 405, "GET /v1/auth": 404, "GET /livez?" + "x" * 2000: 200,
        "GET /livez" + "x" * 2000: 404}.items()),
    (f"{LIVE}Connection: close\r\n\r\n", [200]),
    ("GET /livez HTTP/1.0\r\n\r\n", [200]),
    ("GET /livez HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", [200, 404]),
    (f"{LIVE}\r\nHEAD /a HTTP/1.1\r\n{H}\r\nGET /metrics HTTP/1.1\r\n{H}\r\n", [200, 404, 200, 404]),
    (f"\r\n\r\n{LIVE}\r\n\r\n{LIVE}\r\n", [200, 200, 404]),
    (f"{LIVE}Connection: upgrade\r\nUpgrade: h2c\r\n\r\n", [200, 404]),
    (f"{LIVE}Content-Length: 1024\r\n\r\n" + "x" * 1024, [200, 404]),
    (f"PUT /livez HTTP/1.1\r\n{H}{CHUNKED}3\r\nabc\r\n0\r\n\r\n", [405, 404]),
    (f"{POST}Content-Length: 1025\r\n\r\n", [413]),
    (f"{POST}Content-Length: 99999999999999999999\r\n\r\n", [400]),
    (f"{POST}Content-Length: 3\r\n{CHUNKED}", [400]),
    (f"{POST}Content-Length: 3\r\nContent-Length: 4\r\n\r\n", [400]),
    (f"{POST}Transfer-Encoding: gzip\r\n\r\n", [400]),
    (f"{POST}Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", [501]),
    (f"{POST}Transfer-Encoding: gzip\r\n{CHUNKED}0\r\n\r\n", [501]),
    (f"{POST}Transfer-Encoding:\r\n\r\n", [400]),
    (f"GET /livez HTTP/1.0\r\nConnection: keep-alive\r\n{CHUNKED}0\r\n\r\n", [400]),
    (f"{LIVE}Content-Length:\t3\t \t\r\n\r\nabc", [200, 404]),
    (f"{LIVE}Content-Length: 3\t4\r\n\r\nabc", [400]),
    (f"{LIVE}Transfer-Encoding: Chunked\t\r\n\r\n0\r\n\r\n", [200, 404]),
    (f"{LIVE}Connection: close\t\r\n\r\n", [200]),
    (f"{LIVE}\t\r\nContent-Length: 3\r\n\r\nabc", [400]),
    ("GET /livez HTTP/1.1\r\n\r\n", [400]),
    (f"{LIVE}Host: a\r\n\r\n", [400]),
    ("GET /livez HTTP/1.1\r\nHosts: a\r\nXHost: b\r\nHos: c\r\n\r\n", [400]),
    ("GET /livez HTTP/1.1\r\nhOsT: a\r\n\r\n", [200, 404]),
    (f"GET /livez HTTP/2.0\r\n{H}\r\n", [505]),
    ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", [505]),
    ("GET /livez\r\n\r\n", [400]),
    (f"GET  HTTP/1.1\r\n{H}\r\n", [400]),
    ("HTTP/1.1 200 OK\r\n\r\n", [400]),
    (f"{LIVE}A b: c\r\n\r\n", [400]),
    ("\x16\x03\x01\x02", [400]),
    ("\x94\x01\xa5", [400]),
    (f"{LIVE}X: ".ljust(8188, "x") + "\r\n\r\n", [200, 404]),
    (f"{LIVE}X: ".ljust(8189, "x") + "\r\n\r\n", [431]),
    ("GET /".ljust(9000, "x"), [414]),
    (f"CONNECT a:1 HTTP/1.1\r\n{H}\r\n", [405, 404]),
    (f"OPTIONS * HTTP/1.1\r\n{H}\r\n", [405, 404]),
    (f"FETCH /livez HTTP/1.1\r\n{H}\r\n", [405, 404]),
    ("\n" * 16384, [404]),
]


def exchange(node, text):
    with doors.connect(node, "http") as connection:
        connection.sendall(text.encode("latin-1"))
        socket.socket.shutdown(connection, socket.SHUT_WR)  # its own method would also stop decrypting
        return doors.read_to_end(connection).decode()


class OperatorPort(doors.Case):
    def test_each_row_is_answered_as_told(self):
        node = self.node()
        for text, statuses in ROWS:
            with self.subTest(text.replace(H, "")[:70]):
                answers = exchange(node, text + OTHER)
                self.assertEqual([int(one) for one in re.findall(r"HTTP/1\.1 (\d{3}) ", answers)], statuses)
        self.assertRegex(exchange(node, f"{LIVE}\r\n"), r"(?s)Cache-Control: no-store\r\n.*\r\nok\n$")
        self.assertRegex(exchange(node, f"HEAD /livez HTTP/1.1\r\n{H}\r\n"), r"(?s)Content-Length: 3\r\n.*\r\n$")
        self.assertIn("Allow: GET, HEAD\r\n", exchange(node, f"{POST}\r\n"))

    def test_a_late_reader_gets_every_page(self):
        answers = exchange(self.node(), f"GET /metrics HTTP/1.1\r\n{H}\r\n" * 600)
        self.assertEqual(answers.count("\nheadroom_clock_off_seconds 0\n"), 600)

    def test_a_port_in_use_is_told(self):
        for door in DOORS[1:]:
            node, = self.nodes()
            with socket.create_server((node.host, node.port(door)), reuse_port=True):
                self.assertIn(f"Address already in use (listen.{door} {node.host}:", doors.failed_start(node))

    def test_scrapes_beside_load_and_changes_count_every_door(self):
        def requests(door):
            return doors.metric(node, f'headroom_listener_requests_total{{listener="{door}"}}')

        node, rounds = self.node(workers=3), 150
        admin = self.closing(node.client())
        before = requests("rpc")
        clients = [self.closing(doors.client(node, door)) for door in ("rpc", "api", "grpc", "redis") * 2]

        def change_limits():
            for i in range(20):
                admin.ask("limits.put", name=f"a{i}", key=["other"], rate="1/day")

        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            loads = [pool.submit(lambda one=one: all(one.works() for _ in range(rounds))) for one in clients]
            scrapes = [pool.submit(lambda: [doors.metric(node, ALLOWED) for _ in range(40)]) for _ in range(2)]
            pool.submit(change_limits).result()
        self.assertTrue(all(load.result() for load in loads))
        self.assertTrue(all(scrape.result() == sorted(scrape.result()) for scrape in scrapes))
        self.assertEqual(doors.metric(node, ALLOWED), 4 * rounds)
        logins = 2
        for door, more in (("rpc", before + logins + 20), ("api", 0), ("grpc", 0), ("redis", logins)):
            self.assertEqual(requests(door), 2 * rounds + more, door)


if __name__ == "__main__":
    case.main()
