"""The recipes of the guides on writing limits, as they are printed there, with real frameworks."""
import functools

from django_site import SiteCase  # First, since it configures Django.

# isort: split
import flask
import headroom
import headroom.flask
from django.contrib.auth import authenticate
from django.http import HttpResponse
from django.urls import path
from headroom.django import limit
from support import PATIENT, NodeCase, block

WHICH, WRITE, PLANS = (f"docs/guides/{name}.md" for name in ("which-limit", "write-limits", "plans-and-usage"))


class LoginCase(SiteCase):
    """The site has Django's LoginView as the guide declares it, and a login for an API."""

    def setUp(self):
        super().setUp()
        guide = self.example(WRITE, "LoginView")
        self.serve(*guide["urlpatterns"], path("api/login", limit(identify=guide["username"])(self.api_login)))
        self.name = self.new_user(password="right").username

    def api_login(self, request):
        return HttpResponse(status=200 if authenticate(**request.POST.dict()) else 401)

    def log_in(self, target, password, name=None):
        self.client.cookies.clear()
        return self.send("post", target, data={"username": name or self.name, "password": password}).status_code

    def assert_only_failures_count(self, target, success, failure):
        with self.assertNoLogs("headroom"):
            self.assertEqual([self.log_in(target, "right") for _ in range(8)], [success] * 8)
            self.assertEqual([self.log_in(target, "wrong") for _ in range(8)], [failure] * 5 + [429] * 3)
        self.assertEqual(self.log_in(target, "right"), 429)


class WhichLimit(LoginCase):
    LIMITS = block(WHICH, "yaml", "guesses")

    def test_an_api(self):
        self.assert_only_failures_count("/api/login", 200, 401)

    def test_a_form(self):
        self.assert_only_failures_count("/accounts/login/", 302, 200)


class ApiLogin(LoginCase):
    LIMITS = block(WRITE, "yaml", "refund_on: [2xx]")

    def test_only_failures_count(self):
        self.assert_only_failures_count("/api/login", 200, 401)

    def test_it_does_not_fit_a_form(self):
        self.assertEqual([self.log_in("/accounts/login/", "wrong") for _ in range(8)], [200] * 8)


class FormLogin(LoginCase):
    LIMITS = block(WRITE, "yaml", "refund_on: [302]")

    def test_only_failures_count(self):
        self.assertEqual(self.statuses(8, "get", "/accounts/login/"), [200] * 8)
        self.assert_only_failures_count("/accounts/login/", 302, 200)

    def test_the_spellings_of_a_name_share_its_guesses(self):
        full_width = "".join(chr(ord(letter) + 0xFEE0) for letter in self.name)
        names = [f" {self.name}", f"{self.name}\N{NO-BREAK SPACE}", full_width]
        self.assertEqual([self.log_in("/accounts/login/", "right", name) for name in names], [302] * 3)
        self.assertEqual([self.log_in("/accounts/login/", "wrong", name) for name in names * 2], [200] * 5 + [429])


class LoginWithOneStatus(LoginCase):
    LIMITS = FormLogin.LIMITS.replace(", refund_on: [302]", "")

    def api_login(self, request):
        if user := authenticate(**request.POST.dict()):
            with headroom.Client(self.address, **PATIENT) as client:
                self.example(WRITE, "client.refund", client=client, username=user.username)
        return HttpResponse()

    def test_the_application_refunds(self):
        self.assert_only_failures_count("/api/login", 200, 200)


class KeysFromThePath(NodeCase):
    LIMITS = block(WRITE, "yaml", "per-order").replace("10/m", "10/d")

    def test_no_spelling_of_a_number_gets_a_counter_of_its_own(self):
        app = flask.Flask(__name__)
        headroom.flask.Limiter(app, nodes=self.address, **PATIENT)
        app.get("/orders/<order>")(lambda order: str(int(order)))

        def statuses(*orders):
            return [app.test_client().get(f"/orders/{order}").status_code for order in orders]

        self.assertEqual(statuses("4_2", "0_42", "\u0664\u0662"), [400] * 3)
        self.assertEqual(statuses(*["42", "042", "+42"] * 4), [200] * 10 + [429] * 2)


def members_only(view):
    @functools.wraps(view)
    def check(tenant):
        flask.g.tenant = tenant if flask.request.headers.get("Authorization") == tenant else flask.abort(401)
        return view(tenant)
    return check


class PathIsNoIdentity(NodeCase):
    LIMITS = block(WRITE, "yaml", "per-tenant").replace("/day", "/year").replace("1000/h", "1/d, burst: 1000") + """\
  - {name: by-path, key: [named], quota: 20/year}
attributes:
  named: {of: path, match: "/unsafe/{}/*"}
"""

    def test_a_stranger_spends_only_a_quota_that_is_keyed_by_the_path(self):
        app = flask.Flask(__name__)
        limiter = headroom.flask.Limiter(app, nodes=self.address, **PATIENT)
        exec(block(WRITE, "python", "members_only"),
             {"app": app, "limiter": limiter, "members_only": members_only, "g": flask.g})
        app.get("/unsafe/<tenant>/orders")(members_only(lambda tenant: "orders"))

        def statuses(target, count, **headers):
            return [app.test_client().get(target, headers=headers).status_code for _ in range(count)]

        self.assertEqual(statuses("/t/acme/orders", 20), [401] * 20)
        self.assertEqual(self.remaining("per-address", ip="127.0.0.1"), 980)
        self.assertEqual(statuses("/t/acme/orders", 21, Authorization="acme"), [200] * 20 + [429])
        self.assertEqual(statuses("/unsafe/acme/orders", 20), [401] * 20)
        self.assertEqual(statuses("/unsafe/acme/orders", 1, Authorization="acme"), [429])


class ReportAfterSettle(NodeCase):
    LIMITS = block(PLANS, "yaml", "cost: {from: tokens}").replace(
        "rate: 10k/m,", "rate: 1/d, burst: 10k, refund_on: [5xx],")

    def test_it_refunds_what_was_settled(self):
        with headroom.Client(self.address, **PATIENT) as client:
            client.charge({"org": "acme", "tokens": 5000}, limits=["tokens"])  # A larger refund would show.
            exec(block(PLANS, "python", "client.report"), {"client": client})
        self.assertEqual(self.remaining("tokens", org="acme", tokens=0), 5000)
