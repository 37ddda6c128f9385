// Uploads, and the fallback for images that have no thumbnail.

(() => {
  const hide = (image) => image.closest(".thumb, .picture")?.classList.add("failed");
  document.addEventListener("error", ({ target }) => target instanceof HTMLImageElement && hide(target), true);
  for (const image of document.images) {
    if (image.complete && image.currentSrc && image.naturalWidth === 0) {
      hide(image);
    }
  }

  const chooser = document.getElementById("upload");
  if (!chooser) {
    return;
  }
  const [zone, list, summary] = ["dropzone", "uploads", "upload-status"].map((id) => document.getElementById(id));
  const fields = new URLSearchParams(new FormData(chooser.form)).toString();
  const queue = [];
  let [running, stored, failed] = [false, 0, 0];

  const element = (parent, name, text = "") => {
    const child = parent.appendChild(document.createElement(name));
    child.textContent = text;
    return child;
  };

  // Resolves with the daemon's answer, and rejects with the reason of a failure.
  const post = (job, parameters, body) =>
    new Promise((resolve, reject) => {
      const request = (job.request = new XMLHttpRequest());
      request.open("POST", `${chooser.form.action}&${new URLSearchParams(parameters)}`);
      request.setRequestHeader("p2p-sync-form", fields);
      request.upload.onprogress = ({ loaded, total }) => {
        job.progress.value = loaded / total;
        // The daemon stores a file that it has received completely.
        job.cancel.hidden = loaded === total;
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

  const send = async (job) => {
    const { name, size, lastModified } = job.file;
    const parameters = { name, size, modified: lastModified, exists: job.exists };
    try {
      if (job.refusal) {
        throw job.refusal;
      }
      await post(job, { ...parameters, check: 1 }, null);
      job.result.textContent = "Uploading";
      job.result.textContent = await post(job, parameters, job.file);
      job.row.className = "well";
      stored += 1;
    } catch (reason) {
      job.result.textContent = reason;
      job.row.className = "bad";
      failed += 1;
    }
    job.progress.remove();
    job.cancel.remove();
  };

  const refresh = async () => {
    const page = await (await fetch(location.href)).text();
    const listing = new DOMParser().parseFromString(page, "text/html").getElementById("listing");
    if (listing) {
      document.getElementById("listing").replaceWith(listing);
    }
  };

  const run = async () => {
    running = true;
    while (queue.length > 0) {
      summary.textContent = `Uploading file ${stored + failed + 1} of ${stored + failed + queue.length}. Keep this page open.`;
      await send(queue.shift());
    }
    running = false;
    // The results above stay correct if the list cannot be loaded.
    await refresh().catch(() => {});
    if (!running) {
      summary.textContent = `Uploaded ${stored} of ${stored + failed}.`;
    }
  };

  const add = (file, refusal) => {
    const row = element(list, "li");
    element(row, "strong", file.name);
    const job = { file, refusal, row, exists: document.getElementById("exists").value };
    job.result = element(row, "span", "Waiting");
    job.cancel = element(row, "button", "Cancel");
    job.cancel.className = "quiet";
    job.cancel.setAttribute("aria-label", `Cancel ${file.name}`);
    job.cancel.onclick = () => {
      job.result.textContent = job.refusal = "Cancelled";
      job.request?.abort();
    };
    job.progress = element(row, "progress");
    job.progress.value = 0;
    job.progress.setAttribute("aria-label", file.name);
    queue.push(job);
  };

  const start = () => running || queue.length === 0 || run();

  chooser.addEventListener("change", () => {
    [...chooser.files].forEach((file) => add(file));
    chooser.value = "";
    start();
  });
  document.addEventListener("dragover", (event) => {
    if (event.dataTransfer.types.includes("Files")) {
      event.preventDefault();
      zone.classList.add("dragging");
    }
  });
  document.addEventListener("dragleave", () => zone.classList.remove("dragging"));
  document.addEventListener("drop", (event) => {
    zone.classList.remove("dragging");
    for (const item of [...event.dataTransfer.items].filter(({ kind }) => kind === "file")) {
      event.preventDefault();
      const isDirectory = item.webkitGetAsEntry()?.isDirectory;
      add(item.getAsFile(), isDirectory && "Directories cannot be uploaded; create it and upload its files.");
    }
    start();
  });
  window.addEventListener("beforeunload", (event) => running && event.preventDefault());
})();
