"""shop.py COMMAND: the guest book in Django, with hstore. The file /srv/version-2 adds a field to its model."""

import pathlib
import sys

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="secret",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF="shop",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.postgres", "guests"],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "site", "CONN_MAX_AGE": None}},
    DEFAULT_AUTO_FIELD="django.db.models.AutoField",
)
sys.path.append("/srv/data")
django.setup()

from django import db, http, urls  # noqa: E402
from django.contrib.postgres.fields import HStoreField  # noqa: E402
from django.core import management, wsgi  # noqa: E402


class Entry(db.models.Model):
    text = db.models.TextField()
    facts = HStoreField()
    if pathlib.Path("/srv/version-2").exists():
        author = db.models.TextField(null=True, db_index=True)

    class Meta:
        app_label = "guests"
        db_table = "entries"


def page(request):
    if request.method == "POST" and request.body is not None and (name := request.GET.get("name")):
        pathlib.Path("/srv/data/uploads", name).write_text(name)
        Entry.objects.create(text=name, facts={"name": name})
    return http.HttpResponse(" ".join(["<html>", *(entry.facts["name"] for entry in Entry.objects.all()), "</html>"]))


urlpatterns = [urls.re_path("", page)]
application = wsgi.get_wsgi_application()

if __name__ == "__main__":
    sys.modules["shop"] = sys.modules[__name__]
    management.execute_from_command_line()
