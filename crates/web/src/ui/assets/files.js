// Optional conveniences of the file browser: closing menus, selecting all, the viewer's keys and path suggestions.
(() => {
  const openMenus = () => document.querySelectorAll(".file-menu[open]");
  document.addEventListener("click", ({ target }) => {
    for (const menu of openMenus()) {
      if (target instanceof Element && (!menu.contains(target) || target.closest("a"))) {
        menu.removeAttribute("open");
      }
    }
  });
  document.addEventListener("toggle", () => openMenus()[0]?.lastElementChild?.scrollIntoView({ block: "nearest" }), true);
  document.addEventListener("keydown", (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey) {
      return;
    }
    for (const menu of event.key === "Escape" ? openMenus() : []) {
      menu.removeAttribute("open");
      menu.querySelector("summary")?.focus();
    }
    const link = document.querySelector(`.viewer [aria-keyshortcuts="${CSS.escape(event.key)}"]`);
    if (link instanceof HTMLElement) {
      link.click();
    }
  });

  document.addEventListener("click", ({ target }) => {
    if (target instanceof Element && target.closest("[data-select-all]")) {
      for (const box of document.querySelectorAll("input")) {
        box.checked ||= box.name === "item";
      }
    }
  });

  // A reload must not repeat the download of "Lock and download".
  if (location.search.includes("&download=")) {
    history.replaceState(null, "", location.href.replace(/&download=[^&#]*/, ""));
  }

  const field = document.querySelector("[data-paths]");
  if (field instanceof HTMLInputElement) {
    field.addEventListener("input", async () => {
      const q = field.value;
      const answer = await fetch(`${field.dataset.paths}?${new URLSearchParams({ q })}`).catch(() => null);
      const options = answer?.ok ? await answer.text() : "";
      if (field.list && field.value === q) {
        field.list.innerHTML = options;
      }
    });
  }
})();

/** @param {(old: HTMLElement) => boolean} mayReplace */
const refreshListing = async (mayReplace = () => true) => {
  const page = await (await fetch(location.href)).text();
  const listing = new DOMParser().parseFromString(page, "text/html").getElementById("listing");
  const old = document.getElementById("listing");
  if (listing && old && !listing.isEqualNode(old) && mayReplace(old)) {
    old.replaceWith(listing);
  }
};

// Refreshes the listing while files in it are on their way. The delay grows, because an offline device keeps them so for days.
const followListing = (() => {
  const [FIRST_DELAY, MAX_DELAY] = [1500, 60000];
  /** @param {HTMLElement} listing */
  const isUnused = (listing) => !listing.querySelector("[open], :checked, :focus, :active");
  let timer = 0;
  const follow = (delay = FIRST_DELAY) => {
    clearTimeout(timer);
    if (document.querySelector("#listing[data-transient]")) {
      timer = setTimeout(async () => {
        if (!document.hidden) {
          await refreshListing(isUnused).catch(() => {});
        }
        follow(Math.min(delay * 1.2, MAX_DELAY));
      }, delay);
    }
  };
  follow();
  return follow;
})();

// Uploads, and the fallback for images that have no thumbnail.
(() => {
  /** @param {EventTarget | null} image */
  const hide = (image) => image instanceof HTMLImageElement && image.closest(".thumb, .picture")?.classList.add("failed");
  document.addEventListener("error", ({ target }) => hide(target), true);
  [...document.images].filter((image) => image.complete && image.currentSrc && image.naturalWidth === 0).forEach(hide);

  const ids = ["upload", "exists", "dropzone", "uploads", "upload-status"];
  const [chooser, exists, zone, list, summary] = ids.map((id) => document.getElementById(id));
  const form = chooser?.closest("form");
  if (!(chooser instanceof HTMLInputElement && form && zone && list && summary)) {
    return;
  }
  const policy = () => (exists instanceof HTMLSelectElement ? exists.value : "keep");
  const fields = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));

  /**
   * @template {keyof HTMLElementTagNameMap} Name
   * @param {HTMLElement} parent
   * @param {Name} name
   */
  const element = (parent, name, text = "") => {
    const child = parent.appendChild(document.createElement(name));
    child.textContent = text;
    return child;
  };

  class Upload {
    /**
     * @param {File} file
     * @param {string} policy what to do if the name exists
     * @param {HTMLElement} parent
     */
    constructor(file, policy, parent) {
      this.file = file;
      this.parameters = { name: file.name, size: `${file.size}`, modified: `${file.lastModified}`, exists: policy };
      this.request = new XMLHttpRequest();
      // If set, the reason why the file is not sent.
      this.refusal = "";
      this.row = element(parent, "li");
      element(this.row, "strong", file.name);
      this.result = element(this.row, "span", "Waiting");
      this.cancel = element(this.row, "button", "Cancel");
      this.cancel.className = "quiet";
      this.cancel.setAttribute("aria-label", `Cancel ${file.name}`);
      this.cancel.onclick = () => {
        this.result.textContent = this.refusal = "Cancelled";
        this.request.abort();
      };
      this.progress = element(this.row, "progress");
      this.progress.value = 0;
      this.progress.setAttribute("aria-label", file.name);
    }

    /**
     * Resolves with the daemon's answer, and rejects with the reason of a failure.
     * @param {string} url
     * @param {File | null} body
     * @returns {Promise<string>}
     */
    post(url, body) {
      return new Promise((resolve, reject) => {
        if (this.refusal) {
          return reject(this.refusal);
        }
        const request = (this.request = new XMLHttpRequest());
        request.open("POST", `${url}&${new URLSearchParams(this.parameters)}`);
        request.setRequestHeader("p2p-sync-form", `${fields}`);
        request.upload.onprogress = ({ loaded, total }) => {
          this.progress.value = loaded / (total || 1);
          // The daemon stores a file that it has received completely.
          this.cancel.hidden = loaded === total;
        };
        request.onabort = () => reject("Cancelled");
        request.onerror = () => reject("The upload failed. Check the connection and choose the file again.");
        request.onload = () => {
          if (request.getResponseHeader("content-type")?.startsWith("text/plain")) {
            (request.status === 200 ? resolve : reject)(request.responseText);
          } else if (request.status === 413) {
            reject("The file is larger than the proxy allows.");
          } else {
            reject(`The upload was refused (${request.status}). Reload the page and try again.`);
          }
        };
        request.send(body);
      });
    }

    /**
     * Returns whether the file was stored.
     * @param {string} url
     */
    async send(url) {
      try {
        await this.post(`${url}&check=1`, null);
        this.result.textContent = "Uploading";
        this.result.textContent = await this.post(url, this.file);
        this.row.className = "well";
        return true;
      } catch (reason) {
        this.result.textContent = String(reason);
        this.row.className = "bad";
        return false;
      } finally {
        this.progress.remove();
        this.cancel.remove();
      }
    }
  }

  /** @type {Upload[]} */
  const uploads = [];
  let [running, done, stored] = [false, 0, 0];

  const run = async () => {
    if (running || done === uploads.length) {
      return;
    }
    running = true;
    for (; done < uploads.length; done += 1) {
      summary.textContent = `Uploading file ${done + 1} of ${uploads.length}. Keep this page open.`;
      stored += Number(await uploads[done].send(form.action));
    }
    running = false;
    // The results above stay correct if the listing cannot be loaded.
    await refreshListing().catch(() => {});
    followListing();
    if (!running) {
      summary.textContent = chooser.multiple ? `Uploaded ${stored} of ${done}.` : stored ? "Uploaded." : "";
    }
  };

  chooser.addEventListener("change", () => {
    for (const file of chooser.files ?? []) {
      uploads.push(new Upload(file, policy(), list));
    }
    chooser.value = "";
    run();
  });
  document.addEventListener("dragover", (event) => {
    if (event.dataTransfer?.types.includes("Files")) {
      event.preventDefault();
      zone.classList.add("dragging");
    }
  });
  document.addEventListener("dragleave", () => zone.classList.remove("dragging"));
  document.addEventListener("drop", (event) => {
    zone.classList.remove("dragging");
    for (const item of event.dataTransfer?.items ?? []) {
      const file = item.getAsFile();
      if (file) {
        event.preventDefault();
        const upload = new Upload(file, policy(), list);
        if (item.webkitGetAsEntry()?.isDirectory) {
          upload.refusal = "A directory cannot be uploaded; create it and upload its files.";
        } else if (!chooser.multiple && event.dataTransfer?.files.length !== 1) {
          upload.refusal = "Drop only one file.";
        }
        uploads.push(upload);
      }
    }
    run();
  });
  window.addEventListener("beforeunload", (event) => {
    if (running) {
      event.preventDefault();
    }
  });
})();
