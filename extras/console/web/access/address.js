// The page's address, which names the open key and the search text, and so belongs to one user.
//
// A page cannot delete entries of the browser's history, and they outlive a reload. So each entry records its
// user, and loses its parameters when another user reaches it. A link that was just opened has no user yet.
import { session } from "../etcd/gateway.js";

/** The query of a console's address in the current mode. */
export const modeQuery = () => (session.readOnly ? "?readonly" : "");

/** Writes the mode into the current entry of the browser's history, so that a reload keeps it. */
export function rememberMode() {
  history.replaceState(history.state, "", Object.assign(new URL(document.URL), { search: modeQuery() }));
}

/** Adds or replaces an entry of the current user. @param {"pushState" | "replaceState"} how @param {string} hash */
export const setAddress = (how, hash) =>
  history[how]({ user: session.user }, "", Object.assign(new URL(document.URL), { hash }));

/** Reduces the address to the name of its page. */
export const clearAddress = () => setAddress("replaceState", location.hash.split("?")[0]);

/** Clears the address if it is another user's. */
export function clearForeignAddress() {
  if (history.state && history.state.user !== session.user) clearAddress();
}

/** Makes the address the current user's. A page calls this before it shows what the address names. */
export function claimAddress() {
  clearForeignAddress();
  setAddress("replaceState", location.hash);
}
