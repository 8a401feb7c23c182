// The console: signs in, and shows the view that the address names. The token stays in this tab, and no cookie is set.
import { MortarError } from "../js/src/errors.js";
import { clientSettings } from "../js/src/options.js";
import { loadPlatform } from "../js/src/platform.js";
import { Cluster, socketUrl } from "./cluster.js";
import { failure, reasonOf } from "./dialog.js";
import { button, field, input, make, notice } from "../../core/admin/page/dom.js";
import { clientsView, groupView, kafkaGroupView, topicView, topicsView } from "./views.js";

// The overview has a key of its own, because it sends its token with every request, which only a port that requires one accepts.
const TOKEN_KEY = "console-token";
const VIEWS = { topic: topicView, group: groupView, kafka_group: kafkaGroupView, topics: topicsView, clients: clientsView };
const TABS = [["#", "Overview"], ["#topics", "Messages"], ["#clients", "Connections"]];

const currentToken = () => sessionStorage.getItem(TOKEN_KEY) ?? sessionStorage.getItem("token") ?? "";

class Console {
  #hosts;
  #root = make("main", "console");
  #tabs = TABS.map(([href, label]) => Object.assign(make("a", "", label), { href }));
  #signOut = button("Sign out", () => {
    sessionStorage.clear();
    location.reload();
  });
  /** @type {Cluster | null} */
  #cluster = null;
  #shownCount = 0;

  /** @param {string[]} otherNodes */
  constructor(otherNodes) {
    // The page's policy cannot name an IPv6 address.
    this.#hosts = [location.host, ...otherNodes.filter((host) => !host.startsWith("["))];
    document.querySelector("header h1")?.after(make("nav", "", ...this.#tabs));
    document.querySelector("header")?.append(this.#signOut);
    document.querySelector("main")?.after(this.#root);
  }

  async show() {
    const route = new URLSearchParams(location.hash.slice(1));
    const [name, view] = Object.entries(VIEWS).find(([key]) => route.has(key)) ?? [];
    const turn = ++this.#shownCount;
    document.body.classList.toggle("in-console", Boolean(view));
    const current = !view ? 0 : name === "clients" ? 2 : 1;
    this.#tabs.forEach((tab, index) => { tab.ariaCurrent = index === current ? "page" : null; });
    this.#signOut.hidden = !currentToken();
    this.#root.replaceChildren(view ? make("p", "none", "Loading…") : "");
    if (!view) return;
    const content = await this.#connect().then((cluster) => view(cluster, route, () => this.show())).catch((error) => [this.#explain(error)]);
    if (turn === this.#shownCount) this.#root.replaceChildren(...content);
  }

  async #connect() {
    const token = currentToken();
    const options = { addresses: this.#hosts.map(socketUrl), token, clientName: "console" };
    return (this.#cluster ??= new Cluster(clientSettings(options, loadPlatform()), token));
  }

  /** @param {unknown} error */
  #explain(error) {
    const name = error instanceof MortarError ? error.name : "";
    if (name === "AUTH_FAILED") return this.#signInForm(error);
    if (name !== "TIMED_OUT") return failure("This cannot be shown", error);
    return notice("bad", "The leader cannot be reached", "The console needs the leader's admin port, with admin_console on. Through a tunnel, open the leader's page.", reasonOf(error));
  }

  /** @param {unknown} error */
  #signInForm(error) {
    const token = Object.assign(input("token", "password"), { autocomplete: "off", required: true, maxLength: 4096 });
    // Without a token of its own, the console has tried that of the overview, which the user did not give for this.
    const note = sessionStorage.getItem(TOKEN_KEY) ? failure("The token was refused", error)
      : currentToken() ? make("p", "none", "The token that you gave for the overview does not open the console.") : "";
    const form = make("form", "sign-in", make("h2", "", "Sign in"), make("p", "", "The console can do what your token can do on the client port."),
      field("Token", token), make("button", "primary", "Sign in"), note);
    form.onsubmit = (event) => {
      event.preventDefault();
      sessionStorage.setItem(TOKEN_KEY, token.value.replace(/[^ -~]/g, "").trim());
      this.#cluster?.link.close();
      this.#cluster = null;
      this.show();
    };
    return form;
  }
}

/** @param {string[]} otherNodes their admin addresses */
export function startConsole(otherNodes) {
  const page = new Console(otherNodes);
  addEventListener("hashchange", () => page.show());
  page.show();
}
