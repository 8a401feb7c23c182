// The page that a broker shows at listen_ws: publishes what people write, and shows how it is stored and comes back.
import { connect } from "./mortarmq.js";

const CHART_MS = 60000;
const CHART_LOWEST_MS = 0.5;
const CHART_HIGHEST_MS = 20000;
const ROWS_MAX = 200;
const REMEMBERED_MAX = 20000;
const STREAM_EVERY_MS = 100;

const at = (id) => document.getElementById(id);
const settings = at("settings");
const now = () => performance.now();

// Of the messages of this page: { text, sentAt, storedMs, arrivedMs, row }.
let recent = [];
const byPlace = new Map(); // "partition/sequence" -> one of them, or null for a stranger's
const early = new Map(); // arrived while some of ours were not confirmed: whose they are is known then
let unconfirmed = 0;
let storedCount = 0;
let arrivedCount = 0;
let waitingCount = 0;
let connection = null;
let client = null; // the same, once what it publishes comes back
let startCount = 0;
let leader = "";
let topic = "";
let group = "";

// ---- the broker

function tell(kind, text) {
  at("state").dataset.is = kind;
  at("state").textContent = text;
}

function use(connected) {
  client = connected;
  at("publish").disabled = client === null;
  if (client) tellLeader(leader);
}

function tellLeader(address) {
  leader = address;
  if (client) tell("up", `Connected to the leader, ${leader.replace(/^wss?:\/\//, "")}`);
}

// Each tab is a group of its own, so that each gets every message, and after new settings another one, for a group has one topic.
function newGroup() {
  leaveGroup();
  group = `page-${Math.random().toString(36).slice(2, 10)}`;
  return group;
}

// A tab that is closed cannot wait until it is out of its group. Whoever comes next in this browser deletes that.
function leaveGroup() {
  if (group) localStorage.setItem(group, "left");
}

async function deleteLeftGroups(connected) {
  for (const name of Object.keys(localStorage).filter((key) => key.startsWith("page-"))) {
    // Refused while it has a member: then the next one does it.
    await connected.deleteGroup(name).then(() => localStorage.removeItem(name), () => {});
  }
}

async function start() {
  const number = ++startCount;
  use(null);
  const before = connection;
  connection = null;
  await before?.close({ timeoutMs: 1000 }); // the old brokers may be gone
  topic = settings.topic.value;
  const scheme = location.protocol === "https:" ? "wss://" : "ws://";
  const addresses = settings.brokers.value.split(",").map((each) => each.trim().replace(/^(?!wss?:\/\/)/, scheme));
  tell("trying", "Looking for the leader");
  try {
    const connected = await connect({
      addresses,
      token: settings.token.value,
      onConnected: tellLeader,
      onDisconnected: () => client && tell("trying", "The leader is gone, looking for the next one. What you publish waits."),
    });
    // Somebody changed the settings meanwhile.
    if (number !== startCount) return connected.close();
    connection = connected;
    await connected.createTopic(topic).catch((error) => {
      // It is there, with as many partitions as somebody wanted.
      if (error.name !== "TOPIC_EXISTS_MISMATCH") throw error;
    });
    const consumer = connected.consume(topic, newGroup(), { start: "latest", handler: onMessage });
    await consumer.whenJoined();
    if (number !== startCount) return;
    use(connected);
    deleteLeftGroups(connected);
    consumer.ended.then((error) => error && tell("failed", `${error.name}: ${error.message}`));
  } catch (error) {
    if (number !== startCount) return;
    settings.hidden = false;
    const advice = error.name === "AUTH_FAILED" ? "Give a token in the settings."
      : error.name === "TIMED_OUT" ? `Is a leader among the brokers in the settings, and does ws_origins allow ${location.origin}?`
      : "";
    tell("failed", `${error.name}: ${error.message}. ${advice}`);
  }
}

function publish(text) {
  const entry = { text, sentAt: now(), storedMs: null, arrivedMs: null, row: addRow(text) };
  recent.push(entry);
  unconfirmed += 1;
  waitingCount += 1;
  client.publish(topic, text).then((receipt) => {
    entry.storedMs = now() - entry.sentAt;
    storedCount += 1;
    const place = `${receipt.partition}/${receipt.sequence}`;
    remember(place, entry);
    show(entry, place);
    const arrival = early.get(place);
    early.delete(place);
    if (arrival) arrive(entry, place, arrival.arrivedAt);
  }, (error) => {
    waitingCount -= 1;
    recent = recent.filter((each) => each !== entry);
    entry.row.className = "failed";
    entry.row.querySelector(".stored").textContent = `${error.name}: ${error.message}`;
  }).finally(() => {
    unconfirmed -= 1;
    if (unconfirmed > 0) return;
    for (const [place, { text: strange }] of early) showStranger(place, strange);
    early.clear();
  });
}

function onMessage(message) {
  const place = `${message.partition}/${message.sequence}`;
  const entry = byPlace.get(place);
  if (entry) arrive(entry, place, now());
  else if (entry === undefined && unconfirmed > 0) early.set(place, { text: message.text, arrivedAt: now() });
  else if (entry === undefined) showStranger(place, message.text);
}

// At least once: only the first time counts.
function arrive(entry, place, arrivedAt) {
  if (entry.arrivedMs !== null) return;
  entry.arrivedMs = arrivedAt - entry.sentAt;
  arrivedCount += 1;
  waitingCount -= 1;
  show(entry, place);
}

function remember(place, entry) {
  byPlace.set(place, entry);
  if (byPlace.size > REMEMBERED_MAX) byPlace.delete(byPlace.keys().next().value);
}

// ---- what is seen

const duration = (ms) => (ms < 10 ? `${ms.toFixed(1)} ms` : ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`);
const placeText = (place) => `partition ${place.replace("/", " #")}`;

function addRow(text) {
  const row = at("row").content.firstElementChild.cloneNode(true);
  row.querySelector(".text").textContent = text;
  row.className = "waits";
  row.querySelector(".stored").textContent = "pending";
  at("feed").prepend(row);
  at("empty").hidden = true;
  if (at("feed").childElementCount > ROWS_MAX) at("feed").lastElementChild.remove();
  return row;
}

function show({ row, storedMs, arrivedMs }, place) {
  row.className = "";
  row.querySelector(".place").textContent = placeText(place);
  row.querySelector(".stored").textContent = `stored ${duration(storedMs)}`;
  if (arrivedMs !== null) row.querySelector(".arrived").textContent = `arrived ${duration(arrivedMs)}`;
}

function showStranger(place, text) {
  remember(place, null);
  const row = addRow(text);
  row.className = "";
  row.querySelector(".place").textContent = placeText(place);
  row.querySelector(".stored").textContent = "";
  row.querySelector(".arrived").textContent = "from elsewhere";
}

function showNumbers() {
  const times = recent.filter((entry) => entry.arrivedMs !== null).map((entry) => entry.arrivedMs).sort((a, b) => a - b);
  at("stored").textContent = storedCount.toLocaleString("en");
  at("arrived").textContent = arrivedCount.toLocaleString("en");
  at("waiting").textContent = waitingCount.toLocaleString("en");
  at("median").textContent = times.length > 0 ? duration(times[times.length >> 1]) : "–";
}

// To the right runs the time of Publish, up how long it took, each line ten times the one below.
function draw() {
  const canvas = at("chart");
  const { clientWidth: width, clientHeight: height } = canvas;
  const scale = devicePixelRatio;
  if (canvas.width !== Math.round(width * scale) || canvas.height !== Math.round(height * scale)) {
    canvas.width = Math.round(width * scale);
    canvas.height = Math.round(height * scale);
  }
  const style = getComputedStyle(document.documentElement);
  const color = (name) => style.getPropertyValue(name);
  const pen = canvas.getContext("2d");
  pen.setTransform(scale, 0, 0, scale, 0, 0);
  pen.clearRect(0, 0, width, height);
  const left = 54;
  const time = now();
  const x = (sentAt) => width - 5 - ((time - sentAt) / CHART_MS) * (width - 5 - left);
  const span = Math.log(CHART_HIGHEST_MS / CHART_LOWEST_MS);
  const y = (ms) => height - 5 - (Math.log(Math.min(Math.max(ms, CHART_LOWEST_MS), CHART_HIGHEST_MS) / CHART_LOWEST_MS) / span) * (height - 12);
  pen.font = `12px ${getComputedStyle(document.body).fontFamily}`;
  pen.textBaseline = "middle";
  pen.textAlign = "right";
  for (const [ms, text] of [[1, "1 ms"], [10, "10 ms"], [100, "100 ms"], [1000, "1 s"], [10000, "10 s"]]) {
    pen.fillStyle = color("--line");
    pen.fillRect(left, Math.round(y(ms)), width - left, 1);
    pen.fillStyle = color("--soft");
    pen.fillText(text, left - 6, y(ms));
  }
  for (const entry of recent) {
    const waits = entry.arrivedMs === null;
    pen.fillStyle = color(waits ? "--faint" : "--deliver");
    pen.beginPath();
    pen.arc(x(entry.sentAt), y(waits ? time - entry.sentAt : entry.arrivedMs), 2.5, 0, 2 * Math.PI);
    pen.fill();
  }
}

setInterval(() => {
  if (document.hidden) return;
  recent = recent.filter((entry) => now() - entry.sentAt < CHART_MS);
  showNumbers();
  draw();
}, 100);

// ---- what people do

at("write").addEventListener("submit", (event) => {
  event.preventDefault();
  const text = at("text").value;
  if (!client || text.trim() === "") return at("text").focus();
  publish(text);
  at("text").value = "";
});

let tickCount = 0;
setInterval(() => {
  if (client && at("stream").control.checked) publish(`tick ${++tickCount}`);
}, STREAM_EVERY_MS);

at("settings-button").addEventListener("click", () => { settings.hidden = !settings.hidden; });
new MutationObserver(() => at("settings-button").setAttribute("aria-expanded", String(!settings.hidden)))
  .observe(settings, { attributeFilter: ["hidden"] });
settings.addEventListener("submit", (event) => {
  event.preventDefault();
  settings.hidden = true;
  start();
});

addEventListener("pagehide", leaveGroup);

// #topic=..&brokers=host:port,host:port
const given = new URLSearchParams(location.hash.slice(1));
settings.topic.value = given.get("topic") ?? "demo";
settings.brokers.value = given.get("brokers") ?? location.host;
start();
