"""Attributes, GeoIP, list files and rules on a region of real nodes, with reloads and limits.put.

    python3 test_attributes.py BUILD"""
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "region"))
import cluster  # noqa: E402  its folder is known only now
import mmdb  # noqa: E402  cluster has added its folder
import rpc  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
RECORDS = {
    "198.51.100.0/24": {"asn": 64500, "country": {"iso_code": "DE"}, "parts": [{"code": "BY"}], "proxy": False},
    "203.0.113.0/25": {"asn": 64501, "country": {"iso_code": "AQ"}, "latitude": -77.85},
    "203.0.113.128/25": {"asn": 64502, "proxy": True},
    "2001:db8:a::/48": {"asn": 64500, "parts": [{"code": "HH"}]},
}
LIMITS = """\
attributes:
  ip: {type: ip, v6_prefix: 64}
  email: {fold_case: true, trim: true}
  asn: {geoip: geo.mmdb, of: ip, field: asn}
  country: {geoip: geo.mmdb, of: ip, field: country.iso_code, fold_case: true}
  part: {geoip: geo.mmdb, of: ip, field: parts.0.code}
  proxy: {geoip: geo.mmdb, of: ip, field: proxy}
  latitude: {geoip: geo.mmdb, of: ip, field: latitude}
lists:
  partners: [k7]
  banned: {file: banned.txt}
rules:
  - {name: partners, when: {api_key: {in: partners}}, action: allow}
  - {name: banned, when: {ip: {in: banned}}, action: deny}
  - {name: polar, when: {country: Aq, latitude: {below: -66.5}}, action: deny}
  - {name: proxies, when: {proxy: true}, action: deny}
  - {name: hamburg, when: {part: HH, route: closed}, action: deny}
  - {name: critical, when: {route: "payments.*"}, action: require_limit}
limits:
  - {name: per_ip, key: ip, when: {route: search}, rate: 1/day}
  - {name: per_asn, key: asn, when: {route: signup}, rate: 1/day}
  - {name: per_email, key: email, rate: 1/day}
  - {name: payments, key: api_key, when: {route: "payments.*"}, rate: 9/day}
"""


class Attributes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        mmdb.write(cls.folder / "geo.mmdb", RECORDS)
        (cls.folder / "banned.txt").write_text("# abuse\n192.0.2.128/25\n2001:db8:b::1\n")
        region = cluster.Cluster(BUILD, str(cls.folder), LIMITS, size=2, deadline=cluster.COUNTING_DEADLINE, workers=2)
        cls.nodes = cls.enterClassContext(region).start().nodes
        cls.turn = 0

    def denier(self, **attributes):
        """What denies a request, or None. The nodes take turns."""
        self.turn += 1
        decision = self.nodes[self.turn % 2].ask("check", attributes=attributes)
        return None if decision["allowed"] else decision["decided_by"]

    def reload(self, event):
        for node in self.nodes:
            before = node.read_log().count(event)
            node.process.send_signal(signal.SIGHUP)
            cluster.until(event, lambda node=node, before=before: node.read_log().count(event) > before)

    def test_spellings_of_one_client_share_a_counter(self):
        for first, second in [("2001:db8::1", "[2001:DB8:0::2]:443"), ("192.0.2.1", "192.0.2.1:5001"),
                              ("::ffff:192.0.2.2", "192.0.2.2"), ("2001:db8:0:1::1", "2001:db8:0:1::1")]:
            self.assertEqual([self.denier(ip=ip, route="search") for ip in (first, second)], [None, "per_ip"])
        self.assertEqual([self.denier(email=email) for email in ("Émile@x.org", " éMILE@X.org")], [None, "per_email"])

    def test_derived_attributes_come_from_the_database_and_never_from_the_client(self):
        self.assertIsNone(self.denier(ip="198.51.100.7:80", route="signup"))
        self.assertEqual(self.denier(ip="2001:db8:a::1", asn="1", route="signup"), "per_asn")
        self.assertIsNone(self.denier(ip="192.0.2.9", asn="64500", proxy="true", route="signup"))
        self.assertEqual(self.denier(ip="203.0.113.1", country="de"), "polar")
        self.assertEqual(self.denier(ip="203.0.113.200"), "proxies")
        self.assertEqual(self.denier(ip="2001:db8:a::1", route="closed"), "hamburg")
        self.assertIsNone(self.denier(ip="198.51.100.7", route="closed"))

    def test_the_first_rule_decides_and_touches_no_counter(self):
        self.assertEqual(self.denier(ip="192.0.2.200", email="a@x.org"), "banned")
        self.assertIsNone(self.denier(ip="192.0.2.200", email="a@x.org", api_key="k7"))
        self.assertIsNone(self.denier(email="a@x.org"))
        self.assertEqual([self.denier(ip=f"2001:db8:b::{host}") for host in (1, 2)], ["banned", None])
        self.assertEqual(self.denier(route="payments.create"), "critical")
        self.assertIsNone(self.denier(route="payments.create", api_key="k1"))

    def test_a_limit_that_is_put_can_use_the_lists(self):
        limit = {"name": "putLimit", "when": {"guest": {"in": "partners"}, "load": {"above": "0.5"}}, "rate": "0/s"}
        self.nodes[0].ask("limits.put", **limit)
        cluster.until("it has spread", lambda: len(self.nodes[1].ask("limits.list")) == 5)
        self.assertEqual(self.nodes[1].ask("limits.get", name="putLimit")["when"],
                         {"guest": {"in": "partners"}, "load": {"above": "0.5"}})
        self.assertEqual([self.denier(guest="k7", load=load) for load in ("0.6", "1", "0.5")],
                         ["putLimit", "putLimit", None])
        with self.assertRaisesRegex(rpc.Refused, 'there is no list .*nobody'):
            self.nodes[0].ask("limits.put", **{**limit, "when": {"guest": {"in": "nobody"}}})

    def test_bad_files_leave_the_old_policy_serving_and_good_ones_replace_it(self):
        banned, database = self.folder / "banned.txt", self.folder / "geo.mmdb"
        entries = banned.read_text()
        database.write_bytes(b"")
        self.reload("cannot be read as a MaxMind DB")
        self.assertEqual([self.denier(ip="203.0.113.200") for _ in self.nodes], ["proxies"] * 2)
        mmdb.write(database, RECORDS)
        banned.write_text(entries + "192.0.2.77\n 10.0.0.1/8\n")
        self.reload("banned.txt:5:2")
        self.assertEqual([self.denier(ip=ip) for ip in ("192.0.2.77", "192.0.2.200")], [None, "banned"])
        banned.write_text(entries + "192.0.2.77\n")
        self.reload("event=reloaded")
        self.assertEqual([self.denier(ip="192.0.2.77") for _ in self.nodes], ["banned"] * 2)

    def test_a_field_that_no_record_has_is_an_error(self):
        path = self.folder / "typo.yaml"
        for field in ("country.code", "country"):
            path.write_text(f"attributes:\n  c: {{geoip: geo.mmdb, of: ip, field: {field}}}\nlimits: []\n")
            done = subprocess.run([BUILD / "headroom", "config", "check", path], capture_output=True, text=True,
                                  check=False)
            self.assertEqual(done.returncode, 2)
            self.assertIn(f"has a text, number or boolean at {field} ({path}:2:39)", done.stderr)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
