"""Open pages across a restart of the daemon, for suite-web."""

from programs_group import expect
from twohosts import say
from web_browser import Browser
from web_devices import Device

ASKS_BEFORE_LEAVING = "return !window.dispatchEvent(new Event('beforeunload', {cancelable: true}))"


def restart(device: Device) -> None:
    device.host.stop()
    device.start()


def follow_restarts(web: Browser, device: Device) -> None:
    def origin() -> str:
        return str(web.script("return location.origin"))

    device.start()
    device.write("plan.txt", "plan")
    web.open(device.ctl("open", "--print").strip())
    # A page with live updates, and one without.
    for path, text in ("/", "Recent changes"), ("/settings#tab-ignore", "New rule"):
        before = origin()
        web.open(before + path)
        device.host.stop()
        web.see("is not responding")
        device.start()
        web.until(f"{path} to follow", "return location.origin !== arguments[0]", before)
        web.see(text)
        expect(web.script("return location.pathname + location.hash"), path, "the page after the restart")

    web.fill("New rule", "*.iso")
    restart(device)
    web.see("Copy what you need")
    expect(web.value("New rule"), "*.iso", "the unsaved rule")
    web.click("Add rule")
    web.see("Nothing was changed")
    web.click("Go back and try again")

    web.click("Device settings")
    web.fill("Upload", "fast")
    expect(web.script(ASKS_BEFORE_LEAVING), True, "the question about an edit")
    web.click("Save")
    web.see("Nothing was saved")
    expect(web.script(ASKS_BEFORE_LEAVING), True, "the question about a refused edit")
    web.click("Cancel")
    expect(web.script(ASKS_BEFORE_LEAVING), False, "the question without an edit")
    web.click("Show recent messages")
    web.see("Web UI started")
    web.audit("messages")
    web.click("Device settings")
    web.click("All settings")
    web.audit("all-settings")
    web.fill("Find a setting", "keep versions")
    web.click("Search")
    web.see("Keep old versions for", "30 days")
    web.audit("found-settings")
    web.click("Change versions.keep")
    expect(web.value("Keep old versions for"), "30", "the field that the configuration leads to")
    web.click("Device settings")
    web.click("All settings")
    web.click("restart p2p-sync")
    web.audit("restart")
    web.toggle("Restart")
    web.see("p2p-sync has restarted.")
    web.click("Stop…")
    web.audit("stop")
    web.toggle("Stop")
    web.see("p2p-sync has stopped")
    restart(device)
    web.see("Recent changes")
    device.host.stop()
    say("follow restarts: ok")
