"""Django and REST framework beside authentication and permissions, under WSGI and ASGI."""
import contextlib

from django_site import SiteCase  # First, since it configures Django.

# isort: split
from django.http import HttpResponse
from django.urls import path
from django.utils.decorators import method_decorator
from django.views import View
from django.views.decorators.cache import never_cache
from headroom.django import limit
from rest_framework.permissions import IsAuthenticated
from rest_framework.views import APIView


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
