"""A Django project with REST framework and token authentication, on the settings of the client's README."""
import asyncio
import logging
import re

import django
import django.conf
import django.core.management
import django.test
from django.urls import clear_url_caches
from support import PATIENT, NodeCase, block, new_key

urlpatterns = []
django.conf.settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", LOGGING_CONFIG=None,
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions",
                    "rest_framework", "rest_framework.authtoken"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "file:site?mode=memory&cache=shared"}},
    PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates", "OPTIONS": {
        "loaders": [("django.template.loaders.locmem.Loader", {"registration/login.html": "{{ form }}"})]}}],
    REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": ["rest_framework.authentication.TokenAuthentication",
                                                       "rest_framework.authentication.SessionAuthentication"],
                    "DEFAULT_PERMISSION_CLASSES": ["rest_framework.permissions.IsAuthenticated"]})
django.setup()
django.core.management.call_command("migrate", verbosity=0)
logging.getLogger("django").addHandler(logging.NullHandler())


class SiteCase(NodeCase):
    """Each test starts without routes. `handled` is for its handlers to note that they have run."""

    def setUp(self):
        self.events, self.handled, self.key = [], [], new_key()
        self.readme = self.example("clients/python/README.md", "headroom.django")
        self.configure()

    def example(self, page, text, **names):
        names["__name__"] = __name__
        exec(re.sub(r"10\.0\.0\.\d:7400", self.address, block(page, "python", text)), names)
        return names

    def configure(self, inner_middleware=(), **options):
        self.enterContext(django.test.override_settings(
            MIDDLEWARE=[*self.readme["MIDDLEWARE"], *inner_middleware],
            HEADROOM=self.readme["HEADROOM"] | PATIENT | {"on_event": self.events.append} | options))
        self.client, self.async_client = django.test.Client(), django.test.AsyncClient()

    def serve(self, *patterns):
        """Also starts anew with another API key, so with other counters."""
        urlpatterns[:] = patterns
        clear_url_caches()
        self.key = new_key()
        self.events.clear()
        self.handled.clear()

    def new_user(self, **fields):
        from django.contrib.auth.models import User
        return User.objects.create_user(new_key(), **fields)

    def new_token(self, **fields):
        from rest_framework.authtoken.models import Token
        return Token.objects.create(user=self.new_user(**fields)).key

    def send(self, method, target, token=None, is_async=False, headers=None, **more):
        headers = {"X-Api-Key": self.key, **({"Authorization": f"Token {token}"} if token else {}), **(headers or {})}
        response = getattr(self.async_client if is_async else self.client, method)(target, headers=headers, **more)
        return asyncio.run(response) if is_async else response

    def statuses(self, count, *arguments, **options):
        return [self.send(*arguments, **options).status_code for _ in range(count)]
