"""The console and the API below a path of a reverse proxy."""

from harness.browser import SESSION, Browser, basic
from harness.console import drive
from harness.context import equal
from harness.identity_provider import IdentityProvider
from harness.registry import breadth, case, needs
from harness.reverse_proxy import PREFIX, ReverseProxy
from harness.search_api import write
from harness.security import ADMIN, start_secured


@case(fresh=True, only_chronik=True)
def redirects_and_cookies_have_the_path_of_the_proxy(cx):
    provider = IdentityProvider(cx.directory)
    start_secured(cx, http={"public_url": "https://Example.com:443/Kafka/"}, oauth=provider.table())
    page = {"Accept": "text/html"}
    for passed_on in ("", "/Kafka"):
        browser = Browser(cx.broker.http_port, headers={"X-Forwarded-For": "127.0.0.1", "Origin": "https://example.com"})
        equal(browser.get(passed_on or "/", page).headers["Location"], "/Kafka/console/")
        equal(browser.get(f"{passed_on}/console").headers["Location"], "console/")
        equal(browser.get(f"{passed_on}{SESSION}/oidc/callback").headers["Location"], "/Kafka/console/?login_error=OIDC_STATE")
        back = provider.visit(browser.get(f"{passed_on}{SESSION}/oidc?next=/other/console/").headers["Location"])
        assert back.startswith(f"/Kafka{SESSION}/oidc/callback?"), back
        returned = browser.get(passed_on + back.removeprefix("/Kafka")).headers
        equal(returned["Location"], "/Kafka/console/")
        assert returned["Set-Cookie"].startswith("__Secure-chronik_session") and "; Path=/Kafka/;" in returned["Set-Cookie"]
        equal(browser.get(f"{passed_on}/api/v1/topics").outcome, 200)
        for origin in ("http://example.com", "https://example.com.test"):
            equal(browser.get(f"{passed_on}/api/v1/topics", {"Origin": origin}).outcome, (403, "FOREIGN_ORIGIN"))

    direct = Browser(cx.broker.http_port)
    equal(direct.get("/Kafka/api/v1/topics").status, 401)
    for name in ("Kafka", "other"):
        write(cx, cx.topic(name=name), [{"value": "v"}])
    equal(direct.get("/Kafka/_search", basic(ADMIN)).json["hits"]["total"]["value"], 1, "a topic with the name of the path")


@case(fresh=True, only_chronik=True)
def a_session_stays_below_the_path_of_a_proxy_that_adds_no_header(cx):
    start_secured(cx, http={"public_url": "http://example.com/kafka"})
    direct, proxied = Browser(cx.broker.http_port), Browser(cx.broker.http_port, headers={"Referer": "http://example.com/kafka/console/"})
    assert "; Path=/;" in direct.log_in(ADMIN).headers["Set-Cookie"]
    assert "; Path=/kafka/;" in proxied.log_in(ADMIN).headers["Set-Cookie"]
    equal(proxied.get("/api/v1/topics").status, 200)
    # After a logout below the path, a browser still sends the cookie of the node's own port.
    proxied.cookies = direct.cookies
    equal(proxied.get("/api/v1/topics").status, 401)


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=600)
def the_console_and_its_logins_work_below_a_path(cx):
    proxy = ReverseProxy(cx)
    start_secured(cx, http={"public_url": f"http://chronik:{proxy.http_port}{PREFIX}"}, oauth=IdentityProvider(cx.directory).table())
    cx.topic(6, name="orders")
    for removes_prefix in (True, False):
        proxy.removes_prefix = removes_prefix
        drive(proxy, "enterBelowPath", "asAdmin", "workBelowPath", "singleSignOn", arguments=[PREFIX])
    proxy.added_headers = {}
    drive(proxy, "enterBelowPath", "asAdmin", "workBelowPath", arguments=[PREFIX])
