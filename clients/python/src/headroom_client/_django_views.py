"""What the Django middleware learns from a view before it runs, and its hook in Django REST framework."""

import functools
import inspect
from collections.abc import Callable
from typing import Any

from ._views import handler_of

FRAMEWORKS = "django", "rest_framework"
BUILT_IN_OPTIONS = {("django.views.generic.base", "View.options"), ("rest_framework.views", "APIView.options")}


def class_of(view: Any) -> Any:
    return getattr(view, "view_class", None) or getattr(view, "cls", None)


def handler_in(view: Any, method: str) -> Any:
    """Of a class-based view. REST framework has `actions`, and its `api_view` keeps the function in a closure."""
    actions, name = getattr(view, "actions", {}), method.lower()
    if name == "head" and name not in actions and "get" in actions:  # It adds this action in the first request.
        name = "get"
    handler = handler_of(class_of(view), name) if name not in actions else getattr(class_of(view), actions[name], None)
    if inspect.isfunction(handler) and handler.__qualname__.startswith("api_view."):
        return inspect.getclosurevars(handler).nonlocals.get("func")
    return handler


def is_built_in_options(view: Any, handler: Any) -> bool:
    """True if the framework answers, and no handler of the application can run."""
    name = getattr(handler, "__module__", None), getattr(handler, "__qualname__", None)
    return name in BUILT_IN_OPTIONS and not hasattr(handler, "__wrapped__") and not has_own_dispatch(class_of(view))


def has_own_dispatch(view_class: type) -> bool:
    """True if the application has written a `dispatch`, which may do anything. A decorated one does not count."""
    methods = [inspect.unwrap(vars(base)["dispatch"]) for base in view_class.__mro__ if "dispatch" in vars(base)]
    return any(getattr(method, "__module__", "").partition(".")[0] not in FRAMEWORKS for method in methods)


def rest_class_of(view: Any) -> Any:
    """The view's class if it is one of REST framework, or None."""
    view_class = getattr(view, "cls", None)
    return view_class if hasattr(view_class, "get_authenticators") else None


def has_authenticators(view: Any) -> bool:
    """For a view of REST framework."""
    classes = getattr(view, "initkwargs", {}).get("authentication_classes", view.cls.authentication_classes)
    return bool(classes) or view.cls.get_authenticators.__module__ != "rest_framework.views"


def call_after_initial(view_class: Any, hook: Callable[[Any], None]) -> None:
    """Extends the class's `initial`, which authenticates and checks permissions. A throttle would not do, since a view
    or an action can replace its throttles."""
    own = vars(view_class).get("initial")
    if getattr(own, "_headroom_class", None) is view_class:
        return

    @functools.wraps(view_class.initial)
    def initial(self: Any, request: Any, *args: Any, **kwargs: Any) -> Any:
        original = own.__get__(self) if own else super(view_class, self).initial
        result = original(request, *args, **kwargs)
        if type(self) is view_class:  # The `initial` of a subclass has not ended yet.
            hook(request)
        return result

    vars(initial)["_headroom_class"] = view_class
    view_class.initial = initial
