// Optional conveniences: live updates, tabs, copy buttons, path completion and the folder menu. Every page works without them.
"use strict";

// After a restart the server may be on another port, to which the old one redirects. A request must not follow that; the page does.
/** @type {RequestInit} */
const POLL = { cache: "no-store", redirect: "manual" };
const PAUSE = 2000;
const NOT_RESPONDING = "p2p-sync is not responding, so this page may be out of date. If it stays that way, open p2p-sync again.";

/**
 * Says why the page is out of date, and greys it out. An empty text undoes that.
 * @param {string} text
 */
const warn = (text) => {
  const shown = document.querySelector(".outdated");
  if ((shown?.textContent ?? "") !== text) {
    shown?.remove();
    if (text) {
      const warning = Object.assign(document.createElement("p"), { className: "notice bad outdated", role: "alert", textContent: text });
      document.querySelector("body.app main")?.prepend(warning);
    }
  }
};

// Reloading a page that shows a new invite must not send its form again.
const reloaded = document.querySelector("[data-reload]")?.getAttribute("data-reload");
if (reloaded) {
  history.replaceState(null, "", reloaded);
}

// Follows a restart on the pages that have no live updates.
(() => {
  if (!document.querySelector("body.app, [data-instance]") || document.querySelector("[data-live]")) {
    return;
  }
  // The answer to Restart or Stop is shown in place, because a new page could no longer load the script and the style.
  document.querySelector("[data-ends] form")?.addEventListener("submit", async (event) => {
    const form = /** @type {HTMLFormElement} */ (event.target);
    event.preventDefault();
    form.setAttribute("aria-busy", "true");
    const body = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
    try {
      const page = new DOMParser().parseFromString(await (await fetch(form.action, { method: "POST", body })).text(), "text/html");
      if (!page.querySelector("[data-instance]")) {
        // It was refused. Sending it as a form shows why.
        form.submit();
        return;
      }
      document.title = page.title;
      document.body.replaceWith(page.body);
    } catch {
      form.submit();
    }
  });
  let wouldLoseInput = document.body.hasAttribute("data-posted");
  document.addEventListener("input", () => (wouldLoseInput = true));
  const check = async () => {
    try {
      const answer = document.hidden || document.querySelector("form[aria-busy]") ? null : await fetch("/instance", POLL);
      const hasMoved = answer?.type === "opaqueredirect";
      const instance = answer?.ok ? await answer.text() : null;
      const waiting = document.querySelector("[data-instance]");
      if (waiting && (hasMoved || (instance && instance !== waiting.getAttribute("data-instance")))) {
        location.replace(waiting.getAttribute("data-next") ?? "/");
        return;
      }
      if (hasMoved && wouldLoseInput) {
        warn("p2p-sync has restarted, so the forms on this page no longer work. Copy what you need, and open it again.");
        return;
      }
      if (hasMoved) {
        location.reload();
        return;
      }
      if (instance) {
        warn("");
      }
    } catch {
      warn(NOT_RESPONDING);
      const stopped = document.querySelector("[data-stopped]")?.getAttribute("data-stopped");
      if (stopped) {
        document.title = stopped;
        document.querySelector("h1")?.replaceChildren(stopped);
      }
    }
    setTimeout(check, PAUSE);
  };
  setTimeout(check, PAUSE);
})();

// Keeps the element that has data-live up to date: as a whole, or each data-part that the answer has.
(() => {
  const live = document.querySelector("[data-live]");
  if (!(live instanceof HTMLElement)) {
    return;
  }
  /** @type {Map<Element, string>} */
  const shown = new Map();
  // Replacing a button between press and release would lose the click.
  let isPressed = false;
  live.addEventListener("pointerdown", () => (isPressed = true));
  for (const type of ["pointerup", "pointercancel"]) {
    document.addEventListener(type, () => (isPressed = false));
  }

  /**
   * Identifies a control across updates, so that it keeps the keyboard focus.
   * @param {Element | null} element
   */
  const place = (element) => element && (element.getAttribute("href") || element.id);

  /**
   * @param {Element} part
   * @param {string} html
   */
  const show = (part, html) => {
    const selection = getSelection();
    const isSelecting = selection !== null && !selection.isCollapsed && part.contains(selection.anchorNode);
    const isTyping = [...part.querySelectorAll("input")].some((it) => it.type === "text" && it.value !== it.defaultValue);
    if (html === shown.get(part) || isPressed || isSelecting || isTyping) {
      return;
    }
    const focused = part.contains(document.activeElement) && place(document.activeElement);
    shown.set(part, html);
    const opened = [...part.querySelectorAll("details[open] > summary[id]")].map((it) => it.id);
    part.innerHTML = html;
    for (const id of opened) {
      document.getElementById(id)?.parentElement?.setAttribute("open", "");
    }
    const again = [...part.querySelectorAll("a, button, summary")].find((it) => focused && place(it) === focused);
    if (again instanceof HTMLElement) {
      again.focus({ preventScroll: true });
    }
    const title = live.querySelector("[data-title]")?.getAttribute("data-title");
    if (title) {
      document.title = title + document.body.dataset.suffix;
    }
  };

  /** @param {string} html */
  const update = (html) => {
    const parts = live.querySelectorAll("[data-part]");
    if (parts.length === 0) {
      show(live, html);
      return;
    }
    const answer = new DOMParser().parseFromString(html, "text/html");
    for (const part of parts) {
      const next = answer.getElementById(part.id);
      if (next) {
        show(part, next.innerHTML);
      }
    }
  };

  const renew = async () => {
    // A reload would cancel the navigation of a form that was sent.
    const isLeaving = () => document.querySelector("form[aria-busy]") !== null;
    if (!document.hidden && !isLeaving()) {
      try {
        // The server omits the part that has this state while it is current.
        const state = live.querySelector("[data-state]")?.getAttribute("data-state");
        const answer = await fetch((live.dataset.live ?? "") + (state ? `?state=${state}` : ""), POLL);
        const html = await answer.text();
        const layout = answer.headers.get("p2p-sync-layout");
        if (isLeaving()) {
          // The next page is on its way.
        } else if (answer.type === "opaqueredirect") {
          if (!live.hasAttribute("data-no-reload")) {
            location.reload();
            return;
          }
          warn("p2p-sync has restarted, so this page is no longer updated.");
        } else if (layout !== null && layout !== document.body.dataset.layout && !live.hasAttribute("data-no-reload")) {
          // A folder or an offer was added or removed.
          location.reload();
          return;
        } else if (answer.ok) {
          update(html);
          warn("");
        } else if (answer.status === 401) {
          warn("You are signed out. Reload the page to sign in again.");
          return;
        } else {
          warn("The folder is not available. This page may be out of date.");
        }
      } catch {
        warn(NOT_RESPONDING);
      }
    }
    setTimeout(renew, PAUSE);
  };

  setTimeout(renew, PAUSE);
})();

// Shows one tab at a time: the one that the address points into, or the one from which a form or dialog was opened.
(() => {
  const KEY = "settings-tab";
  const links = [...document.querySelectorAll("[data-tabs] a")];
  const tabs = [...document.querySelectorAll(".tab")];
  if (!document.querySelector('.sidebar [aria-current][href$="/settings"]')) {
    sessionStorage.removeItem(KEY);
  }
  if (tabs.length === 0) {
    return;
  }
  /** @param {string} id of a tab, or of an element in one */
  const show = (id) => {
    const target = document.getElementById(id);
    const chosen = target?.closest(".tab") ?? tabs[0];
    tabs.forEach((tab, index) => {
      tab.toggleAttribute("hidden", tab !== chosen);
      links[index].ariaCurrent = tab === chosen ? "true" : null;
    });
    sessionStorage.setItem(KEY, chosen.id);
    if (target && target !== chosen) {
      target.closest("details")?.setAttribute("open", "");
      target.scrollIntoView({ block: "center" });
    }
  };
  for (const [index, link] of links.entries()) {
    link.addEventListener("click", (event) => {
      event.preventDefault();
      history.replaceState(null, "", `#${tabs[index].id}`);
      show(tabs[index].id);
    });
  }
  window.addEventListener("hashchange", () => show(location.hash.slice(1)));
  show(location.hash.slice(1) || (sessionStorage.getItem(KEY) ?? ""));
})();

// Asks before settings that were entered are discarded, by saving another section or by leaving the page.
(() => {
  const SETTINGS = ".tab form, form:has(.sticky), form:has(#rules)";
  /** @param {HTMLFormElement} form */
  const contents = (form) => JSON.stringify([...new FormData(form)]);
  const forms = [...document.forms].filter((form) => form.method === "post" && form.matches(`${SETTINGS}, .columns.even form`));
  const saved = new Map(forms.map((form) => [form, contents(form)]));
  // A form that was refused or previewed comes back with what was entered.
  const isPosted = document.body.hasAttribute("data-posted");
  const edited = new Set(forms.filter((form) => isPosted && form.getAttribute("action") === location.pathname + location.hash));
  edited.forEach((form) => saved.delete(form));
  for (const form of forms) {
    form.addEventListener("input", () => (saved.get(form) === contents(form) ? edited.delete(form) : edited.add(form)));
    form.addEventListener("click", ({ target }) => {
      if (target instanceof HTMLAnchorElement && target.textContent === "Cancel") {
        edited.delete(form);
      }
    });
  }
  document.addEventListener("submit", (event) => {
    const other = [...edited].find((form) => form !== event.target);
    const title = other?.closest("section")?.querySelector("h2")?.textContent;
    if (title && !confirm(`Your changes under "${title}" are not saved. Discard them and continue?`)) {
      event.preventDefault();
    } else if (title || !other) {
      edited.clear();
    }
  });
  window.addEventListener("beforeunload", (event) => {
    if ([...edited].some((form) => form.isConnected && form.matches(SETTINGS))) {
      event.preventDefault();
    }
  });
})();

// Opens the collapsed group of the field that the address points to.
document.getElementById(location.hash.slice(1))?.closest("form details")?.setAttribute("open", "");

// Marks the fields that the server has refused, and goes to the first.
for (const error of [...document.querySelectorAll(".error[data-field]")].reverse()) {
  const field = document.getElementById(error.getAttribute("data-field") ?? "");
  field?.setAttribute("aria-invalid", "true");
  field?.setAttribute("aria-describedby", error.id);
  field?.focus();
}

// A browser cannot point at an invalid field in a collapsed group.
document.addEventListener(
  "invalid",
  ({ target }) => target instanceof Element && target.closest("details")?.setAttribute("open", ""),
  true,
);

// Marks a form as busy while its action runs. Joining or locking can take many seconds.
(() => {
  window.addEventListener("submit", (event) => {
    const form = event.target;
    if (form instanceof HTMLFormElement && form.getAttribute("method") === "post" && !event.defaultPrevented) {
      form.setAttribute("aria-busy", "true");
    }
  });
  window.addEventListener("pageshow", (event) => {
    if (event.persisted) {
      document.querySelector("form[aria-busy]")?.removeAttribute("aria-busy");
    }
  });
})();

// Copies the field that a button names in data-copy.
(() => {
  const button = document.querySelector("[data-copy]");
  const field = document.getElementById(button?.getAttribute("data-copy") ?? "");
  const label = button?.querySelector("span");
  if (!(button instanceof HTMLElement && field instanceof HTMLTextAreaElement && label)) {
    return;
  }
  button.hidden = false;
  button.addEventListener("click", async () => {
    field.select();
    try {
      await navigator.clipboard.writeText(field.value);
      label.textContent = "Copied";
    } catch {
      // Pages served over plain HTTP have no clipboard API.
      label.textContent = document.execCommand("copy") ? "Copied" : "Copy the selected text";
    }
  });
})();

// Suggests directories for the field that has data-suggest.
(() => {
  const field = document.querySelector("[data-suggest]");
  if (!(field instanceof HTMLInputElement)) {
    return;
  }
  const suggest = async () => {
    const typed = field.value;
    const answer = await fetch(`/add/suggestions?${new URLSearchParams({ path: typed || "~/" })}`).catch(() => null);
    const options = answer?.ok ? await answer.text() : "";
    if (field.list && field.value === typed) {
      field.list.innerHTML = options;
    }
  };
  field.addEventListener("focus", suggest);
  field.addEventListener("input", suggest);

  const picker = document.querySelector(".picker");
  if (!(picker instanceof HTMLDetailsElement)) {
    return;
  }
  /** @param {string} directory ends with a slash */
  const browse = async (directory) => {
    const answer = await fetch(`/add/suggestions?${new URLSearchParams({ path: directory })}`).catch(() => null);
    const listing = new DOMParser().parseFromString(answer?.ok ? await answer.text() : "", "text/html");
    const entries = [...listing.querySelectorAll("option")].map(({ value }) => [value.slice(directory.length), `${value}/`]);
    const parent = directory.replace(/[^/]+\/$/, "") || "/";
    const buttons = [...(directory === "/" ? [] : [["Parent directory", parent]]), ...entries].map(([label, path]) => {
      const button = Object.assign(document.createElement("button"), { type: "button", className: "quiet", textContent: label });
      button.addEventListener("click", async () => {
        field.value = path === "/" ? path : path.slice(0, -1);
        await browse(path);
        picker.querySelector("summary")?.focus();
      });
      return button;
    });
    picker.querySelector("div")?.replaceChildren(...buttons);
  };
  picker.hidden = false;
  picker.addEventListener("toggle", () => picker.open && browse(`${field.value.trim() || "~"}/`.replace(/\/+$/, "/")));
})();

// An invite to several folders asks for their directories on the next pages.
(() => {
  const invite = document.getElementById("ticket");
  const destination = document.getElementById("destination");
  if (invite instanceof HTMLTextAreaElement && destination instanceof HTMLFieldSetElement) {
    invite.addEventListener("input", () => {
      destination.hidden = invite.value.trimStart().startsWith("[");
      destination.querySelector("#path")?.toggleAttribute("required", !destination.hidden);
    });
  }
})();

// Closes the folder menu on Escape or a click elsewhere.
(() => {
  const menu = document.querySelector(".switcher");
  if (!(menu instanceof HTMLDetailsElement)) {
    return;
  }
  document.addEventListener("click", (event) => {
    if (event.target instanceof Node && !menu.contains(event.target)) {
      menu.open = false;
    }
  });
  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape" && menu.open) {
      menu.open = false;
      menu.querySelector("summary")?.focus();
    }
  });
})();
