// Keeps the part of the page that has data-live as it is now. Without this script the page is right when it is loaded.
"use strict";

(() => {
  const live = document.querySelector("[data-live]");
  if (!live) {
    return;
  }
  const PAUSE = 2000;

  // What has the focus is found again by where it leads, so that a keyboard does not lose its place.
  const place = (element) => element && live.contains(element) && (element.getAttribute("href") || element.id);

  const show = (text) => {
    if (text === live.dataset.shown) {
      return;
    }
    const focused = place(document.activeElement);
    live.dataset.shown = text;
    live.innerHTML = text;
    if (focused) {
      const again = [...live.querySelectorAll("a, button, input")].find((it) => place(it) === focused);
      if (again) {
        again.focus({ preventScroll: true });
      }
    }
    const titled = live.querySelector("[data-title]");
    if (titled) {
      document.title = titled.dataset.title + document.body.dataset.suffix;
    }
  };

  const say = (text) => {
    let line = document.getElementById("lost");
    if (!line) {
      line = document.createElement("p");
      line.id = "lost";
      line.className = "notice";
      line.setAttribute("role", "alert");
      live.before(line);
    }
    line.textContent = text;
    line.hidden = text === "";
  };

  const renew = async () => {
    const active = document.activeElement;
    const isTyping = live.contains(active) && active.matches("input, select, textarea");
    if (!document.hidden && !isTyping) {
      try {
        const answer = await fetch(live.dataset.live, { cache: "no-store" });
        const layout = answer.headers.get("p2p-sync-layout");
        if (layout !== null && layout !== document.body.dataset.layout) {
          // A folder or an offer was added or removed.
          location.reload();
          return;
        }
        if (answer.ok) {
          show(await answer.text());
          say("");
        } else if (answer.status === 401) {
          say("You are signed out. Reload the page to sign in again.");
          return;
        } else {
          say("The folder is not available. This page may be out of date.");
        }
      } catch {
        say("The daemon is not responding. This page may be out of date.");
      }
    }
    setTimeout(renew, PAUSE);
  };

  setTimeout(renew, PAUSE);
})();
