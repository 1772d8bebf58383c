// Polls this page every 2 s and changes only the nodes that differ, so focus, selection and open details stay.
// If no fresh data arrive for 10 s, it turns the page grey and removes every command.
"use strict";

const EVERY_MS = 2000, STALE_MS = 10000, DEADLINE_MS = 5000;
const clock = () => document.getElementById("clock");
let tag = "";
let dataAt = Date.now() - 1000 * (clock()?.dataset.age ?? 0);

function morph(node, wanted) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.nodeValue !== wanted.nodeValue) node.nodeValue = wanted.nodeValue;
    return;
  }
  for (const { name } of [...node.attributes]) if (name !== "open" && !wanted.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  const children = [...wanted.childNodes], ids = new Set(children.map((child) => child.id));
  for (const old of [...node.children]) if (old.id && !ids.has(old.id)) old.remove();
  let next = node.firstChild;
  for (const child of children) {
    const fits = (old) => old.nodeName === child.nodeName && old.id === child.id;
    let match = next;
    while (child.id && match && !fits(match)) match = match.nextSibling;
    if (!match || !fits(match)) {
      node.insertBefore(child, next);
      continue;
    }
    while (next !== match) next = drop(next);  // moving the match would take its focus
    morph(match, child);
    next = match.nextSibling;
  }
  while (next) next = drop(next);
}

function drop(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

async function poll() {
  const asked = Date.now();
  try {
    const headers = tag ? { "If-None-Match": tag } : {};
    const answer = await fetch(location.origin + location.pathname, { headers, cache: "no-store", signal: AbortSignal.timeout(DEADLINE_MS) });
    if (answer.headers.has("Failover-Age") && (answer.ok || answer.status === 304)) {
      if (answer.ok) {
        const page = new DOMParser().parseFromString(await answer.text(), "text/html");
        morph(document.body, page.body);
        document.title = page.title;
        tag = answer.headers.get("ETag");
      } else if (clock()) {
        clock().textContent = answer.headers.get("Failover-Clock");
      }
      dataAt = asked - 1000 * answer.headers.get("Failover-Age");
    }
  } catch {
    // The page ages, and `watchAge` says so.
  }
  watchAge();
  setTimeout(poll, Math.max(0, asked + EVERY_MS - Date.now()));
}

function watchAge() {
  if (Date.now() - dataAt <= STALE_MS || document.body.classList.contains("is-stale")) return;
  tag = "";
  document.body.classList.add("is-stale");
  document.title = `STALE · ${document.title}`;
  document.getElementById("why").textContent = `No new data have arrived since ${clock()?.textContent}.`;
  document.getElementById("banner").hidden = false;
  if (!document.querySelector(".causes")) document.querySelector(".asks")?.classList.remove("asks");
  for (const offer of document.querySelectorAll(".offer")) offer.remove();
}

document.addEventListener("click", async ({ target }) => {
  const code = target.closest(".command button")?.previousElementSibling;
  if (!code) return;
  try {
    await navigator.clipboard.writeText(code.textContent);
    target.textContent = "Copied";
  } catch {
    getSelection().selectAllChildren(code);
    target.textContent = "Selected";
  }
  setTimeout(() => (target.textContent = "Copy"), EVERY_MS);
});
document.addEventListener("visibilitychange", watchAge);
setInterval(watchAge, 250);
setTimeout(poll, EVERY_MS);
