// Users and roles: all of them for an administrator, their own for other users.
import { call, session } from "../etcd/gateway.js";
import { reads } from "../etcd/kv.js";
import { grantsOfRole, rolesOf, unlessDenied } from "../etcd/rights.js";
import { badge, button, div, fill, h, heading, loading, table } from "../ui/dom.js";
import { describe, explainer } from "./explain.js";
import * as forms from "./forms.js";

/** A button for administrators. @typedef {(label: string, form: () => Promise<boolean>, className?: string) => HTMLElement | undefined} Action */

/** @type {View} */
export function usersView() {
  const page = div("page");
  const reload = () =>
    fill(
      page,
      loading(() => load(reload)),
    );
  reload();
  return page;
}

/** @param {() => void} reload */
async function load(reload) {
  if (reads.local) throw new Error("Users and roles can be read only with a quorum, and not on a learner.");
  const all = await call("auth/user/list").catch(unlessDenied);
  const users = all ? (all.users ?? []) : [session.user];
  const roles = all ? ((await call("auth/role/list")).roles ?? []) : await rolesOf(session.user);
  const enabled = !all || (await call("auth/status")).enabled;
  /** @type {Action} */
  const action = (label, form, className) =>
    all && !session.readOnly ? button(label, async () => (await form()) && reload(), className) : undefined;
  const state = enabled ? badge("Authentication is on", "good") : badge("Authentication is off", "warn");
  const toggle = enabled ? action("Turn off", forms.disable) : action("Turn on", forms.enable);
  return [
    heading("Users", state, toggle, action("New user", forms.addUser)),
    table(
      ["User", "Roles", ""],
      await Promise.all(users.map((name) => userRow(name, roles, action))),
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

/** @param {string} name @param {string[]} roles @param {Action} action */
async function userRow(name, roles, action) {
  const chips = (await rolesOf(name)).map((role) => {
    const revoke = () => forms.takeAway("Revoke", `${role} from ${name}`, "auth/user/revoke", { name, role });
    return chip(role, action("×", revoke));
  });
  const remove = () => forms.takeAway("Delete", `user ${name}`, "auth/user/delete", { name });
  return [
    h("b", {}, name),
    div("row", chips),
    [
      action("Grant role", () => forms.grantRole(name, roles)),
      action("Password", () => forms.changePassword(name)),
      action("Delete", remove, "danger"),
    ],
  ];
}

/** @param {string} role @param {Action} action */
async function roleRow(role, action) {
  const chips = (await grantsOfRole(role)).map((grant) => {
    const { key, range_end } = grant.wire;
    const revoke = () =>
      forms.takeAway("Revoke", `${describe(grant)} from ${role}`, "auth/role/revoke", {
        role,
        key,
        range_end,
      });
    return chip(describe(grant), role === "root" ? undefined : action("×", revoke));
  });
  const remove = () => forms.takeAway("Delete", `role ${role}`, "auth/role/delete", { role });
  return [
    h("b", {}, role),
    div("row", chips),
    [
      role !== "root" && action("Grant permission", () => forms.grantPermission(role)),
      action("Delete", remove, "danger"),
    ],
  ];
}
