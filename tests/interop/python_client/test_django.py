"""Django and REST framework beside authentication and permissions, under WSGI and ASGI."""
import contextlib
import functools
import json
import unittest.mock

from django_site import SiteCase  # First, since it configures Django.

# isort: split
from django.contrib.auth.models import Group, User
from django.http import HttpResponse
from django.urls import path
from django.utils.decorators import method_decorator
from django.views import View
from django.views.decorators.cache import never_cache
from headroom.django import exempt, limit
from rest_framework import serializers
from rest_framework.decorators import action, api_view
from rest_framework.permissions import AllowAny, IsAuthenticated
from rest_framework.response import Response
from rest_framework.routers import SimpleRouter
from rest_framework.views import APIView
from rest_framework.viewsets import ModelViewSet
from support import new_key

PREFLIGHT = {"Origin": "https://shop.example", "Access-Control-Request-Method": "POST"}


class Refusals(SiteCase):
    LIMITS = "limits: [{name: per-key, key: api_key, rate: 1/d, burst: 3}]"  # After a cost of 2, 1 still fits.

    def delete(self, *_):
        self.handled.append("delete")
        return HttpResponse(status=204)

    def test_a_declaration_on_a_method_that_guards_the_handler(self):
        class Base(APIView):
            delete = self.delete

        class Permission(IsAuthenticated):
            has_permission = limit(cost=2)(IsAuthenticated.has_permission)

        shared = limit(cost=2)
        views = {name: type("Guarded", (Base,), {name: limit(cost=2)(getattr(Base, name))})
                 for name in ("initial", "check_permissions", "perform_authentication", "initialize_request")}
        views["method_decorator"] = method_decorator(limit(cost=2), name="initial")(type("Guarded", (Base,), {}))
        views["shared"] = type("Guarded", (Base,), {"initial": shared(Base.initial), "delete": shared(Base.delete)})
        views["permission"] = type("Guarded", (Base,), {"permission_classes": [Permission]})
        for name, view in views.items():
            for is_async in False, True:
                with self.subTest(name, is_async=is_async):
                    self.serve(path("", view.as_view()))
                    self.assertEqual(self.statuses(4, "delete", "/", is_async=is_async), [401, 429, 429, 429])
                    refusal = self.send("delete", "/", self.new_token(), is_async)
                    self.assertEqual((refusal.json()["decided_by"], "Retry-After" in refusal), ("per-key", True))
                    self.assertEqual(self.handled, [])

    def test_a_declaration_on_a_function_whose_result_is_ignored(self):
        @limit(cost=2)
        def guard(request):
            pass

        @limit(cost=2)
        async def async_guard(request):
            pass

        def view(request):
            guard(request)
            return self.delete()

        async def async_view(request):
            await async_guard(request)
            return self.delete()

        class Setup(View):
            setup, delete = limit(cost=2)(View.setup), self.delete

        class Parent(View):
            delete = limit(cost=2)(lambda *_: HttpResponse())

        class Child(Parent):
            def delete(view, request):
                super().delete(request)
                return self.delete()

        for one in view, async_view, Setup.as_view(), Child.as_view():
            for is_async in False, True:
                with self.subTest(one, is_async=is_async):
                    self.serve(path("", one))
                    self.node.ask("check", attributes={"api_key": self.key}, cost=2)
                    self.assertEqual(self.statuses(2, "delete", "/", is_async=is_async), [429, 429])
                    self.assertEqual(self.handled, [])

    def test_a_refusal_stands_if_the_application_swallows_it(self):
        guard, delete = limit(cost=4)(lambda request: None), limit()(self.delete)

        def view(request):
            with contextlib.suppress(Exception):
                guard(request)
            with contextlib.suppress(Exception):
                delete(request)
            return HttpResponse(status=500)

        self.serve(path("", view))
        self.assertEqual((self.statuses(1, "delete", "/"), self.handled), ([429], []))

    def test_a_declaration_on_an_error_view_does_not_crash_it(self):
        self.serve(path("", self.delete))
        not_found = limit(cost=2)(lambda request, exception: HttpResponse(status=404))
        with unittest.mock.patch("django_site.handler404", not_found, create=True):
            self.assertEqual(self.statuses(2, "get", "/missing"), [404, 429])  # The client would raise a crash.

    def test_the_decorators_of_a_view_see_its_refusal(self):
        @method_decorator([never_cache, limit(cost=4)], name="dispatch")
        class Whole(View):
            delete = self.delete

        class Method(View):
            delete = method_decorator([never_cache, limit(cost=4)])(lambda *_: self.delete())

        for view in never_cache(limit(cost=4)(self.delete)), Whole.as_view(), Method.as_view():
            self.serve(path("", view))
            refusal = self.send("delete", "/")
            self.assertEqual((refusal.status_code, "no-store" in refusal["Cache-Control"]), (429, True))


class GroupSerializer(serializers.ModelSerializer):
    class Meta:
        model, fields = Group, ("id", "name")


class Groups(ModelViewSet):
    queryset, serializer_class = Group.objects.all(), GroupSerializer


def routed(view_set):
    router = SimpleRouter()
    router.register("groups", view_set)
    return router.urls


def note_status(get_response):
    """Middleware inside the limiter's."""
    def middleware(request):
        response = get_response(request)
        response["Seen"] = response.status_code
        return response
    return middleware


class RestFramework(SiteCase):
    LIMITS = """limits:
  - {name: per-user, key: user, rate: 2/h, overrides: [{when: {plan: pro}, rate: 50/h}]}
  - {name: per-key, key: api_key, rate: 1/d, burst: 5}
  - {name: per-route, key: [api_key, route], rate: 1/d, burst: 3}
"""

    def assert_limited_by_user(self, target="/groups/", method="get"):
        for is_async in False, True:
            self.key = new_key()
            self.assertEqual(self.statuses(4, method, target, self.new_token(), is_async), [200, 200, 429, 429])

    def test_a_model_view_set_on_the_settings_of_the_readme(self):
        self.serve(*routed(Groups))
        token = self.new_token()
        with self.assertNoLogs("headroom"):
            statuses = [self.send("post", "/groups/", token, data={"name": f"{self.key}{n}"}).status_code
                        for n in range(20)]
            self.assertEqual((statuses, len(self.events)), ([201] * 2 + [429] * 18, 20))
            self.assertEqual(Group.objects.filter(name__startswith=self.key).count(), 2)
            self.assert_limited_by_user()

    def test_wrong_tokens_are_counted(self):
        for view_set, tried in (Groups, 5), (limit(identify={"route": "groups"})(type("Named", (Groups,), {})), 3):
            self.serve(*routed(view_set))
            self.assertEqual(self.statuses(20, "get", "/groups/", "wrong"), [401] * tried + [429] * (20 - tried))
            self.assertEqual(self.statuses(1, "get", "/groups/", self.new_token()), [429])

    def test_actions_and_views_that_replace_their_throttles(self):
        class Actions(Groups):
            @action(detail=False)
            def plain(self, request):
                return Response()

            @action(detail=False, throttle_classes=[])
            def unthrottled(self, request):
                return Response()

            @action(detail=False)
            @limit(cost=1)
            def declared(self, request):
                return Response()

        class OwnThrottles(Groups):
            def get_throttles(self):
                return []

        class LazyAuthentication(Groups):
            permission_classes = (AllowAny,)

            def perform_authentication(self, request):
                pass

        with self.assertNoLogs("headroom"):
            self.serve(*routed(Actions))
            self.assert_limited_by_user("/groups/declared/", "head")
            for name in "plain", "unthrottled", "declared":
                self.assert_limited_by_user(f"/groups/{name}/")
            for view_set in OwnThrottles, LazyAuthentication:
                self.serve(*routed(view_set))
                self.assert_limited_by_user()

    def test_a_declaration_anywhere_sees_the_user(self):
        def as_view(change=lambda view_set: view_set, **members):
            return change(type("Declared", (Groups,), members)).as_view({"get": "list"})

        shared = limit(cost=1)
        views = {"class": as_view(limit(cost=1)), "view": limit(cost=1)(as_view()),
                 "twice": as_view(shared, list=shared(Groups.list)), "function": api_view()(lambda _: Response()),
                 "above api_view": limit(cost=1)(api_view()(lambda _: Response())),
                 **{name: as_view(method_decorator(limit(cost=1), name=name))
                    for name in ("dispatch", "initial", "list")}}
        for name, view in views.items():
            with self.subTest(name), self.assertNoLogs("headroom"):
                self.serve(path("groups/", view))
                self.assert_limited_by_user()
                self.assertEqual(len(self.events), 8)

    def test_declarations_on_initial_and_on_the_handler_both_apply(self):
        class Both(Groups):
            initial = limit(cost=1)(Groups.initial)
            list = limit(cost=2)(Groups.list)

        self.serve(*routed(Both))
        self.assertEqual(self.statuses(2, "get", "/groups/", self.new_token()), [200, 429])

    def test_an_exempt_class_is_not_checked(self):
        self.serve(*routed(exempt(type("Free", (Groups,), {}))))
        self.assertEqual(self.statuses(3, "get", "/groups/", self.new_token()), [200] * 3)
        self.assertEqual((self.statuses(1, "get", "/groups/", "wrong"), self.events), ([401], []))

    def test_a_plan_that_a_mixin_finds_in_initial_applies(self):
        class Plan(APIView):
            def initial(self, request):
                super().initial(request)
                request.plan = "pro"

        class Parent(APIView):
            def get(self, request):
                return Response()

        class Child(Parent, Plan):
            pass

        class Last(Plan, Parent):
            pass

        self.configure(identify=lambda request: {"user": request.user.pk, "plan": getattr(request, "plan", None)})
        for view, served in (Parent, 2), (Child, 5), (Last, 5):
            self.serve(path("", view.as_view()))
            self.assertEqual(self.statuses(5, "get", "/", self.new_token()).count(200), served)

    def test_a_view_without_authenticators_counts_the_user_of_the_session(self):
        self.serve(path("", Groups.as_view({"get": "list"}, authentication_classes=[], permission_classes=[])))
        self.client.force_login(self.new_user())
        self.assertEqual(self.statuses(3, "get", "/"), [200, 200, 429])

    def test_cost_can_read_the_body_after_the_csrf_check(self):
        @limit(cost=lambda request: json.loads(request.body)["rows"])
        class Rows(APIView):
            def post(self, request):
                return Response(request.data)

        self.serve(path("", Rows.as_view()))
        self.client.force_login(self.new_user())
        self.client.handler.enforce_csrf_checks, self.client.cookies["csrftoken"] = True, "t" * 32
        self.assertEqual(self.statuses(2, "post", "/", data={"rows": 2}, content_type="application/json",
                                       headers={"X-CSRFToken": "t" * 32}), [200, 429])

    def test_cost_can_read_a_multipart_body_after_the_csrf_check(self):
        @limit(cost=lambda request: request.body.count(b"row-"))
        class Rows(APIView):
            def post(self, request):
                return Response(request.data["rows"])

        self.serve(path("", Rows.as_view()))
        self.client.force_login(self.new_user())
        self.client.handler.enforce_csrf_checks, self.client.cookies["csrftoken"] = True, "t" * 32
        self.assertEqual(self.statuses(2, "post", "/", data={"rows": "row-1 row-2"}, headers={"X-CSRFToken": "t" * 32}),
                         [200, 429])

    def test_inner_middleware_sees_the_refusal_and_the_exception_handler_does_not(self):
        self.configure([f"{__name__}.note_status"])
        self.serve(*routed(type("Handled", (Groups,), {"get_exception_handler": self.handled.append})))
        token = self.new_token()
        refusal = [self.send("get", "/groups/", token) for _ in range(3)][-1]
        self.assertEqual((refusal["Seen"], refusal.json()["decided_by"], self.handled), ("429", "per-user", []))

    def test_an_own_dispatch_is_checked_at_once_with_one_warning(self):
        class Ordinary(Groups):
            def dispatch(self, request):
                return super().dispatch(request)

        class WithoutInitial(Groups):
            def dispatch(view, request):
                self.handled.append("dispatch")
                return HttpResponse()

        with self.assertLogs("headroom") as logs:
            self.serve(*routed(Ordinary))
            self.assert_limited_by_user()
            self.serve(*routed(WithoutInitial))
            self.assertEqual((self.statuses(7, "get", "/groups/"), len(self.handled)), ([200] * 5 + [429] * 2, 5))
        self.assertEqual(len(logs.output), 2)
        self.assertRegex(logs.output[0], r"Ordinary has its own dispatch.*Put @limit\(\) on its handlers")
        with self.assertNoLogs("headroom"):
            self.serve(*routed(type("Cured", (Ordinary,), {"list": limit()(Groups.list)})))
            self.assert_limited_by_user()

    def test_a_view_that_authenticates_after_the_check_gets_one_warning(self):
        def by_token(view):
            @functools.wraps(view)
            def authenticated(request):
                request.user = User.objects.get(auth_token=request.headers["Authorization"].split()[1])
                return view(request)
            return authenticated

        def plain(request):
            return HttpResponse()

        def hidden(request):
            return Groups.as_view({"get": "list"})(request)

        for view in by_token(plain), hidden:
            with self.subTest(view.__name__), self.assertLogs("headroom") as logs:
                self.serve(path("groups/", view))
                self.assertEqual(self.statuses(6, "get", "/groups/", self.new_token()), [200] * 5 + [429])
            self.assertEqual(len(logs.output), 1)
            self.assertRegex(logs.output[0], rf"{view.__name__} authenticates after its check.*limit\(\)")
        self.serve(path("groups/", by_token(limit()(plain))))
        self.assert_limited_by_user()


class MethodOverride:
    def __init__(self, get_response):
        self.get_response = get_response

    def __call__(self, request):
        return self.get_response(request)

    def process_view(self, request, *_):
        request.method = "POST"


class Preflights(SiteCase):
    LIMITS = "limits: [{name: units, key: api_key, rate: 1/d, burst: 100}]"

    def cost_of_options(self, view, token=None):
        self.serve(path("", view))
        status = self.send("options", "/", token, headers=PREFLIGHT).status_code
        return status, 100 - self.remaining("units", api_key=self.key), len(self.handled)

    def handler(self, *_):
        self.handled.append("handler")
        return HttpResponse()

    def test_one_that_the_framework_answers_is_checked_as_if_nothing_were_declared(self):
        declare = limit(cost=10, identify=lambda request: {"email": request.user.email})
        self.configure(identify=lambda request: {"email": request.user.email})
        for base, members in (View, {}), (APIView, {"permission_classes": []}):
            def new(base=base, members=members):
                return type("Declared", (base,), {"post": self.handler, **members})

            for view in (declare(new()).as_view(), declare(new().as_view()),
                         method_decorator(declare, name="dispatch")(new()).as_view()):
                self.assertEqual(self.cost_of_options(view), (200, 1, 0))
        self.assertEqual(self.cost_of_options(declare(api_view(["POST"])(self.handler))), (401, 1, 0))

    def test_one_that_reaches_a_handler_pays_its_cost(self):
        declare, token = limit(cost=10), self.new_token()
        views = [declare(self.handler), declare(api_view(["OPTIONS"])(self.handler)),
                 declare(type("Mapped", (Groups,), {"list": self.handler})).as_view({"options": "list"}),
                 *(declare(type("Own", (base,), {name: self.handler})).as_view()
                   for base in (View, APIView) for name in ("options", "dispatch"))]
        for view in views:
            self.assertEqual(self.cost_of_options(view, token), (200, 10, 1))

    def test_one_that_later_middleware_turns_into_a_post_pays_its_cost(self):
        self.configure([f"{__name__}.MethodOverride"])
        declare, token = limit(cost=10), self.new_token()
        views = [type("Method", (View,), {"post": declare(self.handler)}).as_view(),
                 declare(type("Wrapped", (View,), {"post": self.handler}).as_view()),
                 declare(type("Rest", (APIView,), {"post": self.handler})).as_view()]
        for view in views:
            self.assertEqual(self.cost_of_options(view, token), (200, 10, 1))
