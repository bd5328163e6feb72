"""Headless Chromium, driven over its DevTools pipe. It resolves no names and uses no proxy."""
import base64
import fcntl
import json
import os
import select
import shutil
import subprocess
import time

TIMEOUT_S = 120
PROGRAM = shutil.which("chromium")
FLAGS = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--remote-debugging-pipe",
         "--no-first-run", "--no-proxy-server", "--disable-background-networking", "--disable-component-update",
         "--disable-sync", "--disable-breakpad", "--hide-scrollbars",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*"]

# In one step, because the page moves as its figures arrive. It fails if something covers the element.
CLICK = """(selector, text) => {
    const found = [...document.querySelectorAll(selector)]
        .find((one) => one.checkVisibility() && one.textContent.includes(text));
    found?.scrollIntoView({block: "center"});
    const box = found?.getBoundingClientRect();
    const isOnTop = box && document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) === found;
    return isOnTop && !found.matches(":disabled") && (found.click(), true);
}"""


class Browser:
    """One tab. `events` holds all that DevTools has reported of it."""

    def __init__(self, folder, *flags):
        commands, self.commands = os.pipe()
        self.answers, answers = os.pipe()

        def place_pipes():
            for number, copy in enumerate([fcntl.fcntl(end, fcntl.F_DUPFD, 5) for end in (commands, answers)], 3):
                os.dup2(copy, number)

        self.process = subprocess.Popen(
            [PROGRAM, *FLAGS, f"--user-data-dir={folder}/profile", *flags], env={"PATH": os.defpath, "HOME": folder},
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, close_fds=False,
            preexec_fn=place_pipes)  # noqa: PLW1509  Chromium wants them as descriptors 3 and 4
        os.close(commands)
        os.close(answers)
        self.unread, self.events, self.last_id, self.session = b"", [], 0, {}
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")

    def close(self):
        os.close(self.commands)  # which ends it
        try:
            self.process.wait(TIMEOUT_S)
        finally:
            self.process.kill()
            os.close(self.answers)

    def next_message(self):
        while b"\0" not in self.unread:
            assert select.select([self.answers], [], [], TIMEOUT_S)[0], "Chromium does not answer"
            more = os.read(self.answers, 1 << 20)
            assert more, "Chromium has ended"
            self.unread += more
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def call(self, method, **params):
        self.last_id += 1
        command = {"id": self.last_id, "method": method, "params": params, **self.session}
        os.write(self.commands, json.dumps(command).encode() + b"\0")
        while (message := self.next_message()).get("id") != self.last_id:
            self.events.append(message)
        assert "error" not in message, message
        return message["result"]

    def reported(self, method):
        self.evaluate("0")
        return [event["params"] for event in self.events if event["method"] == method]

    def open(self, url):
        """Returns when the page has loaded."""
        self.events.clear()
        assert "errorText" not in self.call("Page.navigate", url=url), url
        while not any(event.get("method") == "Page.loadEventFired" for event in self.events):
            self.events.append(self.next_message())

    def evaluate(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in result, result
        return result["result"].get("value")

    def text(self, selector):
        """Of all visible elements that match, with white space collapsed."""
        return " ".join(self.evaluate(f"[...document.querySelectorAll({json.dumps(selector)})]"
                                      ".filter((one) => one.checkVisibility()).map((one) => one.innerText).join(' ')"
                                      ).split())

    def wait_for(self, selector, wanted):
        """Returns the text."""
        end = time.monotonic() + TIMEOUT_S
        while wanted not in (text := self.text(selector)):
            assert time.monotonic() < end, f"{selector} lacks {wanted!r}: {text!r}\n{self.problems()}"
            time.sleep(0.1)
        return text

    def submit(self, selector, text):
        """Types into an input, and presses Enter."""
        self.type(selector, text)
        self.call("Input.dispatchKeyEvent", type="keyDown", key="Enter", text="\r", windowsVirtualKeyCode=13)

    def click(self, selector, text=""):
        """Clicks the first visible element that matches and contains the text, once there is one."""
        end = time.monotonic() + TIMEOUT_S
        while not self.evaluate(f"({CLICK})({json.dumps(selector)}, {json.dumps(text)})"):
            assert time.monotonic() < end, f"no {selector} has {text!r}\n{self.problems()}"
            time.sleep(0.1)

    def type(self, selector, text):
        self.evaluate(f"document.querySelector({json.dumps(selector)}).select()")
        self.call("Input.insertText", text=text)

    def problems(self):
        """Exceptions, and what the browser has refused to do. Failed requests are not among them."""
        entries = [event["entry"] for event in self.reported("Log.entryAdded")]
        return self.reported("Runtime.exceptionThrown") + [
            entry for entry in entries if entry["level"] == "error" and entry["source"] != "network"]

    def emulate(self, width, scheme):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=900, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def screenshot(self, height=None):
        """The page from its top, as PNG."""
        size = self.call("Page.getLayoutMetrics")["cssContentSize"]
        clip = {**size, "height": height or size["height"], "scale": 1}
        return base64.b64decode(self.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)["data"])
