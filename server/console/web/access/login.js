// The login form. The password is sent once and not kept.
import { call, isRefusal, session } from "../etcd/gateway.js";
import { ask, field, input } from "../ui/dialog.js";
import { note } from "../ui/dom.js";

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
    { title: "Log in", verb: "Log in", required },
    [reason, field(name), field(password)],
    async () => {
      try {
        const user = name.value;
        const { token } = await call("auth/authenticate", { name: user, password: password.value });
        Object.assign(session, { user, token });
      } catch (error) {
        if (!isRefusal(error, /authentication is not enabled/)) throw error;
        session.user = "";
      }
    },
  );
}
