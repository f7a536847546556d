// Keeps the page current, and copies commands. The server renders all HTML; this script only moves it into place.

const PAUSE = Number(document.body.dataset.pause);
const TIMEOUT = 10_000;
const RESTART = "If it has ended, start it again and open the new address.";

/** Where this script has last scrolled the log to. It is infinite once the reader has scrolled up from there. */
let scrolledTo = 0;

/** Makes `old` look like `fresh`. Nodes stay where they can, and so do the focus, a selection, typed text and open rows. */
function update(/** @type {Node} */ old, /** @type {Node} */ fresh) {
  if (!(old instanceof Element && fresh instanceof Element)) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }

  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }

  // A node has the same id as before, or else the same tag and the same rank among those without an id.
  const before = keyed(old);
  const after = keyed(fresh);
  for (const [key, node] of before) if (!after.has(key)) node.remove();

  let next = old.firstChild;
  for (const [key, node] of after) {
    const kept = before.get(key);
    if (kept && kept === next) next = next.nextSibling;
    else old.insertBefore(kept ?? node, next);
    if (kept && !kept.isEqualNode(node)) update(kept, node);
  }
}

function keyed(/** @type {Element} */ parent) {
  /** @type {Map<string, ChildNode>} */
  const nodes = new Map();
  /** @type {Map<string, number>} */
  const counts = new Map();

  for (const node of parent.childNodes) {
    const name = `${node.nodeName}#${node instanceof Element ? node.id : ""}`;
    const count = counts.get(name) ?? 0;
    counts.set(name, count + 1);
    nodes.set(`${name} ${count}`, node);
  }
  return nodes;
}

function show(/** @type {string} */ html) {
  const page = document.getElementById("page");
  const fresh = new DOMParser().parseFromString(html, "text/html").getElementById("page");
  const focused = document.activeElement;

  if (page && fresh) keepLogAtEnd(() => update(page, fresh));
  // A row that has moved has lost the focus.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

/** Shows the end of the log after a change, unless the reader has left it. A box that shrinks also hides the end. */
function keepLogAtEnd(change = () => {}) {
  const old = document.getElementById("log");
  const isFollowed = !old || old.scrollTop >= Math.min(scrolledTo, old.scrollHeight - old.clientHeight) - 8;

  change();

  const log = document.getElementById("log");
  if (isFollowed) log?.scrollTo({ top: log.scrollHeight });
  scrolledTo = isFollowed && log ? log.scrollTop : Number.POSITIVE_INFINITY;
}

/** Says since when the server is silent. `null` means that it answers. */
function report(/** @type {Date | null} */ since) {
  const banner = document.getElementById("ended");
  if (!banner || banner.hidden === !since) return;

  banner.hidden = !since;
  const time = since?.toLocaleString([], { dateStyle: "medium", timeStyle: "medium", hour12: false });
  banner.textContent = `hatrack web does not answer, so this page has not changed since ${time}. ${RESTART}`;
  keepLogAtEnd();
}

async function follow() {
  let tag = "";
  let answered = new Date();

  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, PAUSE));
    // A hidden page gets no frames, and so asks for nothing.
    await new Promise(requestAnimationFrame);

    try {
      const headers = { "If-None-Match": tag };
      const response = await fetch(location.href, { headers, signal: AbortSignal.timeout(TIMEOUT) });
      if (response.ok) show(await response.text());
      else if (response.status !== 304) throw new Error(response.statusText);

      tag = response.headers.get("ETag") ?? "";
      answered = new Date();
      report(null);
    } catch {
      report(answered);
    }
  }
}

async function copy(/** @type {MouseEvent} */ event) {
  const code = event.target instanceof Element && event.target.closest("[data-copy]")?.previousElementSibling;
  const status = document.getElementById("copied");
  if (!code || !status) return;

  try {
    await navigator.clipboard.writeText(code.textContent ?? "");
    status.textContent = "Copied";
  } catch {
    getSelection()?.selectAllChildren(code);
    status.textContent = "The command is selected: copy it with your keyboard";
  }
  setTimeout(() => status.replaceChildren(), 3000);
}

document.addEventListener("click", copy);
window.addEventListener("resize", () => keepLogAtEnd());
keepLogAtEnd();
follow();
