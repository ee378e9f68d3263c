// Users and roles: all of them for an administrator, their own for other users.
import { latest } from "../cluster/metrics.js";
import { call, getJson, session } from "../etcd/gateway.js";
import { reads } from "../etcd/kv.js";
import { grantsOfRole, rolesOf, unlessDenied } from "../etcd/rights.js";
import { repeat } from "../etcd/timing.js";
import { visibleName } from "../text/bytes.js";
import { badge, button, div, fill, h, heading, loading, table } from "../ui/dom.js";
import { describe, explainer } from "./explain.js";
import * as forms from "./forms.js";

/** A button for administrators. @typedef {(label: string, form: () => Promise<boolean>, className?: string) => HTMLElement | undefined} Action */

const CHECK_MS = 1000;

/** @type {View} */
export function usersView(_, signal) {
  const page = div("page");
  /** The revision of the users and roles on the page. Polling them would write to the log. */
  let shown = Infinity;
  const read = async () => {
    if (reads.local) throw new Error("Users and roles can be read only with a quorum, and not on a learner.");
    const { enabled = false, authRevision = 0 } = await call("auth/status");
    const content = await load(enabled, reload);
    shown = Number(authRevision);
    return content;
  };
  const reload = () => {
    shown = Infinity;
    fill(page, loading(read));
  };
  reload();
  repeat(() => latest.authRevision > shown && reload(), CHECK_MS, signal);
  return page;
}

/** @param {boolean} enabled Whether authentication is. @param {() => void} reload */
async function load(enabled, reload) {
  const all = await call("auth/user/list").catch(unlessDenied);
  const users = all ? (all.users ?? []) : [session.user];
  const roles = all ? ((await call("auth/role/list")).roles ?? []) : await rolesOf(session.user);
  // Only a mark depends on this list, so the page does without it if a proxy withholds the route.
  /** @type {string[]} */
  const passwordless = all ? await getJson("console/passwordless").catch(() => []) : [];
  /** @type {Action} */
  const action = (label, form, className) =>
    all && !session.readOnly ? button(label, async () => (await form()) && reload(), className) : undefined;
  const state = enabled ? badge("Authentication is on", "good") : badge("Authentication is off", "warn");
  const toggle = enabled ? action("Turn off", forms.disable) : action("Turn on", forms.enable);
  return [
    heading("Users", state, toggle, action("New user", forms.addUser)),
    table(
      ["User", "Roles", ""],
      await Promise.all(users.map((name) => userRow(name, !passwordless.includes(name), roles, action))),
      "No users.",
    ),
    heading("Roles", action("New role", forms.addRole)),
    table(
      ["Role", "Permissions", ""],
      await Promise.all(roles.map((role) => roleRow(role, action))),
      "No roles.",
    ),
    users.length > 0 && [
      heading(enabled ? "Effective rights" : "Effective rights, once authentication is on"),
      explainer(users),
    ],
  ];
}

/** @param {string} text @param {HTMLElement} [revoke] */
function chip(text, revoke) {
  if (revoke) revoke.ariaLabel = `Revoke ${text}`;
  return h("span", { class: "badge chip" }, text, revoke);
}

/** @param {string} name @param {boolean} hasPassword @param {string[]} roles @param {Action} action */
async function userRow(name, hasPassword, roles, action) {
  const chips = (await rolesOf(name)).map((role) => {
    const revoke = () =>
      forms.takeAway("Revoke", `${visibleName(role)} from ${visibleName(name)}`, "auth/user/revoke", {
        name,
        role,
      });
    return chip(visibleName(role), action("×", revoke));
  });
  const remove = () => forms.takeAway("Delete", `user ${visibleName(name)}`, "auth/user/delete", { name });
  return [
    div("row", h("b", { class: "account" }, visibleName(name)), !hasPassword && badge("certificate only")),
    div("row", chips),
    [
      action("Grant role", () => forms.grantRole(name, roles)),
      hasPassword && action("Password", () => forms.changePassword(name)),
      action("Delete", remove, "danger"),
    ],
  ];
}

/** @param {string} role @param {Action} action */
async function roleRow(role, action) {
  const chips = (await grantsOfRole(role)).map((grant) => {
    const { key, range_end } = grant.wire;
    const revoke = () =>
      forms.takeAway("Revoke", `${describe(grant)} from ${visibleName(role)}`, "auth/role/revoke", {
        role,
        key,
        range_end,
      });
    return chip(describe(grant), role === "root" ? undefined : action("×", revoke));
  });
  const remove = () => forms.takeAway("Delete", `role ${visibleName(role)}`, "auth/role/delete", { role });
  return [
    h("b", { class: "account" }, visibleName(role)),
    div("row", chips),
    [
      role !== "root" && action("Grant permission", () => forms.grantPermission(role)),
      action("Delete", remove, "danger"),
    ],
  ];
}
