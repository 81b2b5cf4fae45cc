// Keeps the page live, and adds keys. It builds no HTML: it fetches the page again and applies the differences, so that
// focus, selection and scroll position stay.
"use strict";

const live = document.getElementById("live");
const stale = document.getElementById("stale");
let paused = false;
let timer, request;

// morph makes the node `old` equal to `fresh`. Children with an id keep their identity when they change places.
function morph(old, fresh) {
  if (old.isEqualNode(fresh) || old.nodeName === "INPUT") return;
  if (old.nodeType !== Node.ELEMENT_NODE) {
    old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const spare = [...old.childNodes];
  const wanted = [...fresh.childNodes].map((child) => {
    const i = spare.findIndex((node) => node.nodeName === child.nodeName && node.id === child.id);
    if (i < 0) return child;
    morph(spare[i], child);
    return spare.splice(i, 1)[0];
  });
  spare.forEach((node) => node.remove());
  wanted.forEach((node, i) => node === old.childNodes[i] || old.insertBefore(node, old.childNodes[i] ?? null));
}

// warn says why the page is not current. Without a text it takes that back.
function warn(text, lost = false) {
  if (stale.textContent !== text) stale.textContent = text;
  stale.hidden = !text;
  stale.classList.toggle("lost", lost);
}

// schedule replaces the planned refresh, and one that is under way.
function schedule(delay = 1000 * live.dataset.every) {
  clearTimeout(timer);
  request?.abort();
  if (live.dataset.every > 0 && !paused && !document.hidden) timer = setTimeout(refresh, delay);
}

async function refresh() {
  const { signal } = (request = new AbortController());
  const slow = setTimeout(warn, 5000, "Waiting for an answer. What you see may be out of date.", true);
  try {
    const response = await fetch(location.href, { signal });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const fresh = page.getElementById("live");
    if (!fresh) throw new Error(response.statusText);
    const focused = document.activeElement;
    morph(live, fresh);
    if (focused !== document.activeElement) focused.focus({ preventScroll: true });
    document.title = page.title;
    warn("");
  } catch {
    if (signal.aborted) return;
    warn("drover web does not answer at this address. What you see is out of date.", true);
  } finally {
    clearTimeout(slow);
  }
  schedule();
}

// step moves the focus to the first link of another row.
function step(by) {
  const link = (row) => row.querySelector("a") ?? row.closest("a");
  const rows = [...live.querySelectorAll("tbody tr, .tiles a")].filter(link);
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  const row = rows[Math.max(0, at + by)];
  if (row) link(row).focus();
}

const keys = {
  j: () => step(1),
  k: () => step(-1),
  "/": () => live.querySelector("[type=search]")?.focus(),
  "?": () => document.getElementById("keys").togglePopover(),
  p() {
    paused = !paused;
    warn(paused ? "Updates are paused. Press p to resume." : "");
    schedule(0);
  },
};
for (const a of live.querySelectorAll("nav a")) keys[a.getAttribute("aria-keyshortcuts")] = () => location.assign(a.href);

document.addEventListener("keydown", (event) => {
  const typing = event.target.nodeName === "INPUT";
  const act = typing ? event.key === "Escape" && (() => event.target.blur()) : keys[event.key];
  if (!act || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  act();
});
document.addEventListener("input", ({ target }) => {
  // The server checks changed fields before it acts, so the button must not promise what was checked before.
  const confirm = target.closest("[data-checked]") && target.form.querySelector(".primary");
  if (confirm) confirm.textContent = "Check the changes";
  if (target.type !== "search") return;
  history.replaceState(null, "", `${location.pathname}?${new URLSearchParams({ q: target.value })}`);
  paused = false;
  schedule(150);
});
document.addEventListener("visibilitychange", () => schedule(0));
schedule();
