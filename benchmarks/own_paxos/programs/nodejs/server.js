// server.js ME ADDRESS,ADDRESS,...: Multi-Paxos on Node.js and UDP.
//
// A handler changes the acceptor's state, appends that to a file, and awaits a sync of its own in libuv's pool. It then
// prints its step and replies. A ballot is a round and a hexadecimal id, and the ids are compared as text.
"use strict";

const crypto = require("node:crypto");
const dgram = require("node:dgram");
const fs = require("node:fs");
const { promisify } = require("node:util");

const PORT = 7000;
const TICK_MS = 50;
const ELECTION_MS = 300;
const WINDOW = 100; // at most this many slots in a message
const NO_OP = "NOOP";

const fsync = promisify(fs.fsync);
const digest = (text) => crypto.createHash("md5").update(text).digest("hex");
const idOf = (address) => digest(address).slice(0, 4);
const isBelow = (one, other) => one[0] < other[0] || (one[0] === other[0] && one[1] < other[1]);
const isSame = (one, other) => other !== null && one[0] === other[0] && one[1] === other[1];
const say = (line) => fs.writeSync(1, `${line}\n`);

const addresses = new Map(process.argv[3].split(",").map((address) => [idOf(address), address]));
const me = [...addresses.keys()][Number(process.argv[2]) - 1];
const peers = [...addresses.keys()].filter((node) => node !== me);
const quorum = Math.floor(addresses.size / 2) + 1;
const socket = dgram.createSocket("udp4");

function send(node, ...message) {
  socket.send(JSON.stringify(message), PORT, addresses.get(node), () => {});
}

function broadcast(...message) {
  for (const node of addresses.keys()) send(node, ...message);
}

// -- acceptor

const journal = fs.openSync("journal", "a");
const votes = new Map();
let promised = [0, ""];

function apply([ballot, slot, value]) {
  if (isBelow(promised, ballot)) promised = ballot;
  if (slot !== null) votes.set(slot, [ballot, value]);
}

function recover() {
  let size = 0;
  for (const line of fs.readFileSync("journal", "latin1").split("\n").slice(0, -1)) {
    const [checksum, body] = line.split("\t");
    if (body === undefined || checksum !== digest(body)) break; // a torn tail, which was never synced
    apply(JSON.parse(body));
    size += line.length + 1;
  }
  fs.ftruncateSync(journal, size);
  fs.fsyncSync(journal);
  fs.fsyncSync(fs.openSync(".", "r"));
}

function store(record) {
  apply(record);
  const body = JSON.stringify(record);
  fs.writeSync(journal, `${digest(body)}\t${body}\n`);
  return fsync(journal);
}

function admits(ballot) {
  round = Math.max(round, ballot[0]);
  if (isBelow(ballot, promised)) {
    send(ballot[1], "outbid", promised);
    return false;
  }
  if (ballot[1] !== me) follow();
  return true;
}

// -- proposer

let round = 0;
let own = null; // its ballot, while it campaigns or leads
let proposals = null; // while it leads
let reports, nextSlot, deadline, leader;

function follow() {
  own = proposals = null;
  deadline = performance.now() + ELECTION_MS * (1 + Math.random());
}

async function campaign() {
  follow();
  const ballot = (own = [++round, me]);
  reports = new Map();
  nextSlot = learned;
  await handlers.prepare(ballot, nextSlot); // once it is stored, no restart can use this ballot again
  if (own === ballot) for (const peer of peers) send(peer, "prepare", ballot, nextSlot);
}

function propose(value) {
  proposals.set(nextSlot, { value, voters: new Set(), sent: performance.now() });
  broadcast("accept", own, nextSlot++, value);
}

function takeOver() {
  const highest = new Map();
  for (const [slot, ballot, value] of [...reports.values()].flat()) {
    if (!highest.has(slot) || isBelow(highest.get(slot).ballot, ballot)) highest.set(slot, { ballot, value });
  }
  proposals = new Map();
  const lastSlot = Math.max(-1, ...highest.keys());
  while (nextSlot <= lastSlot) propose(highest.get(nextSlot)?.value ?? NO_OP);
}

function lead() {
  for (const peer of peers) send(peer, "heartbeat", own, learned);
  for (const [slot, proposal] of [...proposals].slice(0, WINDOW)) {
    if (performance.now() < proposal.sent + 4 * TICK_MS) continue;
    proposal.sent = performance.now();
    for (const node of addresses.keys()) {
      if (!proposal.voters.has(node)) send(node, "accept", own, slot, proposal.value);
    }
  }
}

// -- learner

const chosen = new Map();
let learned = 0;

const handlers = {
  async prepare(ballot, firstSlot) {
    if (!admits(ballot)) return;
    const report = [...votes].filter(([slot]) => slot >= firstSlot).map(([slot, vote]) => [slot, ...vote]);
    await store([ballot, null, null]);
    say(`promised ${ballot.join(":")}`);
    send(ballot[1], "promise", ballot, me, report);
  },
  async accept(ballot, slot, value) {
    if (!admits(ballot)) return;
    await store([ballot, slot, value]);
    say(`accepted ${slot} ${ballot.join(":")} ${value}`);
    send(ballot[1], "vote", ballot, me, slot);
  },
  outbid(ballot) {
    round = Math.max(round, ballot[0]);
    if (own && isBelow(own, ballot)) follow();
  },
  promise(ballot, sender, report) {
    if (!isSame(ballot, own) || proposals) return;
    reports.set(sender, report);
    if (reports.size === quorum) takeOver();
  },
  request(value, mayForward = true) {
    if (proposals) propose(value);
    else if (mayForward && leader) send(leader, "request", value, false);
  },
  vote(ballot, sender, slot) {
    const proposal = isSame(ballot, own) && proposals?.get(slot);
    if (!proposal || proposal.voters.add(sender).size < quorum) return;
    proposals.delete(slot);
    broadcast("chosen", [[slot, proposal.value]]);
  },
  heartbeat(ballot, learnedThere) {
    if (!admits(ballot)) return;
    leader = ballot[1];
    if (learnedThere > learned) send(leader, "behind", me, learned);
  },
  behind(sender, firstSlot) {
    const decisions = [];
    for (let slot = firstSlot; slot < Math.min(learned, firstSlot + WINDOW); slot++) {
      decisions.push([slot, chosen.get(slot)]);
    }
    send(sender, "chosen", decisions);
  },
  chosen(decisions) {
    for (const [slot, value] of decisions) chosen.set(slot, value);
    for (; chosen.has(learned); learned++) say(`learned ${learned} ${chosen.get(learned)}`);
  },
};

recover();
round = promised[0];
follow();
socket.on("message", (data) => {
  const [kind, ...fields] = JSON.parse(data);
  handlers[kind](...fields);
});
socket.bind(PORT, addresses.get(me));
setInterval(() => {
  if (proposals) lead();
  else if (performance.now() > deadline) campaign();
}, TICK_MS);
