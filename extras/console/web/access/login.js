// The login form. The password is sent once and not kept.
import { call, isRefusal, session } from "../etcd/gateway.js";
import { NO_QUORUM, reads } from "../etcd/kv.js";
import { ask, field, input } from "../ui/dialog.js";
import { note } from "../ui/dom.js";

const NO_LOGIN = "A login needs a quorum, and this member cannot reach one. Run etcdctl doctor.";

/** @param {string} [why] */
export function logIn(why) {
  const name = input("User", { required: true, autocomplete: "username", value: session.user });
  const password = input("Password", { type: "password", autocomplete: "current-password" });
  const reason = note(
    why ?? (session.user ? "Your session has ended." : "This cluster requires authentication."),
  );
  // With a certificate and no session, the user can do without a password.
  const required = !session.viaGrpc || session.token !== "";
  session.token = "";
  return ask(
    { title: "Log in", verb: "Log in", login: true, required },
    [reason, field(name), field(password)],
    async () => {
      try {
        const user = name.value;
        const { token } = await call("auth/authenticate", { name: user, password: password.value });
        // A login proves that there is a quorum, so the user's rights can be read.
        reads.local = false;
        // The page must be gone before the dialog stops hiding it.
        const before = session.user;
        Object.assign(session, { user, token });
        if (user !== before) session.changed(before);
      } catch (error) {
        if (isRefusal(error, /authentication is not enabled/)) return logOut();
        if (isRefusal(error, NO_QUORUM)) throw new Error(NO_LOGIN, { cause: error });
        password.focus();
        password.select();
        throw error;
      }
    },
  );
}

/** Continues without a user, because authentication was disabled. */
export function logOut() {
  const before = session.user;
  Object.assign(session, { user: "", token: "", viaGrpc: false });
  session.changed(before);
}
