// Keeps the status page current: fetches it again every two seconds while its tab is visible.
"use strict";

const INTERVAL_MS = 2000;
const TIMEOUT_MS = 15000;

let receivedAt = Date.now();
let isLoading = false;

// Replaces only the blocks that differ, so that the others keep their selection and focus.
function update(main, next) {
  const selection = getSelection();
  const focused = main.contains(document.activeElement) && document.activeElement.getAttribute("href");
  const blocks = [...next.children];
  blocks.forEach((block, at) => {
    const shown = main.children[at];
    if (!shown) {
      main.append(block);
      return;
    }
    // A command that is being copied stays, unless the verdict changes.
    const isSelected = !selection.isCollapsed && shown.contains(selection.anchorNode);
    const isKept = isSelected && shown.id === block.id && shown.className === block.className;
    if (!isKept && !shown.isEqualNode(block)) shown.replaceWith(block);
  });
  while (main.children.length > blocks.length) main.lastElementChild.remove();
  if (focused && !main.contains(document.activeElement)) {
    const link = [...main.querySelectorAll("a")].find((a) => a.getAttribute("href") === focused);
    link?.focus({ preventScroll: true });
  }
}

function setIcon(href) {
  const icon = document.querySelector("link[rel=icon]");
  if (icon.getAttribute("href") !== href) icon.setAttribute("href", href);
}

function setStale(isStale) {
  const banner = document.getElementById("stale");
  const seconds = Math.round((Date.now() - receivedAt) / 1000);
  const age = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
  banner.textContent = `This server does not answer. The page shows its state of ${age} ago.`;
  banner.hidden = !isStale;
  if (isStale) {
    document.title = document.title.replace(/^[^·]*/, "No answer ");
    setIcon("status.svg?error");
  }
}

async function refresh() {
  if (document.hidden || isLoading) return;
  isLoading = true;
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    update(document.querySelector("main"), page.querySelector("main"));
    document.getElementById("time").textContent = page.getElementById("time").textContent;
    document.title = page.title;
    setIcon(page.querySelector("link[rel=icon]").getAttribute("href"));
    receivedAt = Date.now();
    setStale(false);
  } catch {
    setStale(true);
  }
  isLoading = false;
}

setInterval(refresh, INTERVAL_MS);
document.addEventListener("visibilitychange", refresh);
