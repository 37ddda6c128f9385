"""A small WebDriver client for suite-web, which audits views with axe-core."""

import base64
import http.client
import json
import os
import shutil
import signal
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Any

from programs_group import free_port
from twohosts import Failed, eventually

FLAGS = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--hide-scrollbars",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
DESKTOP, PHONE = (1280, 800), (390, 844)
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
TAB, ENTER, ESCAPE = "\ue004", "\ue007", "\ue00c"
LEFT, RIGHT = "\ue012", "\ue014"

# Finds a visible control by its accessible name, within the innermost row or section that contains some text.
FIND = """
const [name, within] = arguments;
const names = (it) => [it.getAttribute("aria-label"), ...[...(it.labels ?? [])].map((label) => label.innerText), it.innerText];
const context = (it) => within === "" || it.closest("li, tr, .side, section")?.innerText.includes(within);
const found = [...document.querySelectorAll("main :is(a, button, summary, input, select, textarea), header :is(a, button, summary)")]
  .filter((it) => it.checkVisibility() && context(it))
  .filter((it) => names(it).some((text) => text?.trim().replace(/\\s+\\d+$/, "") === name || text?.trim() === name
    || (it.type === "radio" && text?.startsWith(name))));
const control = found.find((it) => it.closest("main")) ?? found[0];
"""
# One script finds and clicks, because a live update may replace the control between two calls.
CLICK = (
    FIND
    + """
if (!control || document.readyState !== "complete") return false;
control.scrollIntoView({ block: "center" });
const box = control.getClientRects()[0];
if (!control.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) return false;
window.wasClicked = true;
control.click();
return true;
"""
)
# The last variant is the one that the tests continue in.
VARIANTS = [(PHONE, "light"), (PHONE, "dark"), (DESKTOP, "dark"), (DESKTOP, "light")]
# Lists the kinds of visible elements, as far as the style sheet can tell them apart.
COMPONENTS = """
return [...new Set([...document.body.querySelectorAll("*")].filter((it) => it.checkVisibility())
  .map((it) => [it.localName, it.getAttribute("type"), it.getAttribute("role"), ...it.classList].join(" ")))];
"""
# The dark scheme changes only colours, so it needs only the rules about them.
AUDIT = """
const [isDark, width, done] = arguments;
const runOnly = isDark ? { type: "rule", values: ["color-contrast", "link-in-text-block"] } : undefined;
// An open menu covers other controls on purpose.
const scope = document.querySelector(".switcher[open], .file-menu[open]") ?? document;
axe.run(scope, { resultTypes: ["violations"], runOnly, preload: false, rules: { "target-size": { enabled: !isDark } } }).then(
  ({ violations }) => done([
    ...violations.filter(({ impact }) => impact === "serious" || impact === "critical")
      .map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
    ...(document.documentElement.scrollWidth > width ? ["the page scrolls sideways"] : []),
  ]),
  (error) => done([String(error)]),
);
"""


class Browser:
    def __init__(self, work: Path, axe: Path, screenshots: Path | None) -> None:
        self.work, self.axe, self.screenshots = work, axe.read_text(), screenshots
        self.port, self.session, self.audited = free_port(), "", 0
        self.fully_audited, self.components = 0, set[str]()
        environment = os.environ | {"HOME": str(work), "XDG_CONFIG_HOME": str(work), "XDG_CACHE_HOME": str(work)}
        command = ["chromedriver", f"--port={self.port}", "--silent"]
        self.driver = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, start_new_session=True)

    def start(self) -> None:
        def is_ready() -> bool:
            with suppress(OSError):
                return bool(self.call("GET", "/status")["ready"])
            return False

        eventually("chromedriver to start", is_ready)
        # Chromium's sandbox refuses to run as root.
        flags = [*FLAGS, f"--user-data-dir={self.work / 'profile'}", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
        capabilities = {
            "goog:chromeOptions": {"binary": shutil.which("chromium"), "args": flags},
            "goog:loggingPrefs": {"browser": "SEVERE"},
            "acceptInsecureCerts": True,
            "timeouts": {"script": 120_000},
        }
        self.session = "/session/" + self.call("POST", "/session", {"capabilities": {"alwaysMatch": capabilities}})["sessionId"]
        self.emulate(DESKTOP, "light")

    def close(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.driver.pid, signal.SIGKILL)
        self.driver.wait()

    def call(self, method: str, path: str, body: object = None) -> Any:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=180)
        try:
            connection.request(method, self.session + path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            value = json.load(response)["value"]
        finally:
            connection.close()
        if response.status != 200:
            raise Failed(f"WebDriver {path}: {value['message']}")
        return value

    def script(self, source: str, *args: object) -> Any:
        return self.call("POST", "/execute/sync", {"script": source, "args": args})

    def until(self, what: str, source: str, *args: object) -> Any:
        """Runs a script until it returns something true. It fails while the browser changes pages."""

        def attempt() -> Any:
            with suppress(Failed):
                return self.script(source, *args)
            return None

        return eventually(what, attempt)

    def devtools(self, command: str, **parameters: object) -> Any:
        return self.call("POST", "/goog/cdp/execute", {"cmd": command, "params": parameters})

    def emulate(self, size: tuple[int, int], scheme: str) -> None:
        self.devtools("Emulation.setDeviceMetricsOverride", width=size[0], height=size[1], deviceScaleFactor=1, mobile=False)
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def open(self, url: str) -> None:
        self.call("POST", "/url", {"url": url})

    def text(self) -> str:
        return str(self.script("return document.body.innerText"))

    def see(self, *texts: str) -> None:
        """Waits until the page shows all texts, without reloading it."""
        self.until(f"the page to show {texts}", "return arguments[0].every((it) => document.body.innerText.includes(it))", texts)

    def reload_until(self, text: str) -> None:
        def is_shown() -> bool:
            if text in self.text():
                return True
            self.call("POST", "/refresh", {})
            return False

        eventually(f"the reloaded page to show {text!r}", is_shown)

    def toggle(self, name: str, within: str = "") -> None:
        """Clicks a control that stays on the page."""
        self.until(f"the control {name!r}", CLICK, name, within)

    def click(self, name: str, within: str = "") -> None:
        """Clicks a link or button, and waits for the next page."""
        self.toggle(name, within)
        self.until(f"the page after {name!r}", "return !window.wasClicked && document.readyState === 'complete'")

    def element(self, name: str) -> str:
        return "/element/" + str(self.until(f"the control {name!r}", FIND + "return control", name, "")[ELEMENT])

    def fill(self, name: str, text: str) -> None:
        self.call("POST", self.element(name) + "/clear", {})
        self.send(name, text)

    def send(self, name: str, keys: str) -> None:
        """Types into a control; a file chooser takes a path."""
        self.call("POST", self.element(name) + "/value", {"text": keys})

    def value(self, name: str) -> str:
        return str(self.call("GET", self.element(name) + "/property/value"))

    def choose(self, name: str, option: str) -> None:
        select = "const option = [...control.options].find((it) => it.text.startsWith(arguments[2])); return option.selected = true"
        self.until(f"the option {option!r}", FIND + select, name, "", option)

    def press(self, key: str) -> None:
        actions = [{"type": kind, "value": key} for kind in ("keyDown", "keyUp")]
        self.call("POST", "/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def audit(self, name: str) -> None:
        """Fails on serious accessibility violations, and on script or policy errors.

        A view that shows a new component is audited in all variants, and any other only at the narrow width.
        """
        components = set(self.script(COMPONENTS))
        is_full = bool(components - self.components or self.screenshots or os.environ.get("AUDIT_ALL"))
        self.components |= components
        self.audited += 1
        self.fully_audited += is_full
        for size, scheme in VARIANTS if is_full else VARIANTS[:1]:
            self.emulate(size, scheme)
            # A live update during a run can cause a false finding; a real one is found each time.
            findings = self.findings(size, scheme) and self.findings(size, scheme) and self.findings(size, scheme)
            if self.screenshots:
                self.screenshot(self.screenshots / f"{name}-{size[0]}-{scheme}.png", size, scheme)
            if findings:
                raise Failed(f"{name} at {size[0]} px, {scheme}: " + "\n".join(findings))
        self.emulate(*VARIANTS[-1])
        # Failed requests are expected, for example for the sign-in page and for files that have no thumbnail.
        errors = [entry for entry in self.call("POST", "/se/log", {"type": "browser"}) if entry["source"] != "network"]
        if errors:
            raise Failed(f"{name}: the console shows {errors}")

    def findings(self, size: tuple[int, int], scheme: str) -> list[str]:
        try:
            if not self.script("return 'axe' in window"):
                self.devtools("Runtime.evaluate", expression=self.axe + ";0")
            return list(self.call("POST", "/execute/async", {"script": AUDIT, "args": [scheme == "dark", size[0]]}))
        except Failed as failure:
            return [str(failure)]

    def screenshot(self, path: Path, size: tuple[int, int], scheme: str) -> None:
        self.emulate((size[0], min(self.script("return document.documentElement.scrollHeight"), 2400)), scheme)
        path.write_bytes(base64.b64decode(self.call("GET", "/screenshot")))
        self.emulate(size, scheme)
