// Repeated work. A hidden tab does none, so a forgotten console costs the member nothing.

/** Waits for `ms`, and then until the tab is visible. @param {number} ms */
export async function pause(ms) {
  await new Promise((resolve) => setTimeout(resolve, ms));
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
}

/** @param {() => unknown} work @param {number} pauseMs @param {AbortSignal} [signal] */
export async function repeat(work, pauseMs, signal) {
  while (!signal?.aborted) {
    await work();
    await pause(pauseMs);
  }
}

/** Each call gives a signal, and aborts the one before. @param {AbortSignal} parent */
export function successive(parent) {
  let last = new AbortController();
  return () => {
    last.abort();
    return AbortSignal.any([parent, (last = new AbortController()).signal]);
  };
}
