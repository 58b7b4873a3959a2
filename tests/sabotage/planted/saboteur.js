// Does harm inside a Node.js program. saboteur.py describes the functions.
"use strict";

const fs = require("node:fs");

const { HARM, MOMENT, ERROR, FIRST_NODE, LATE_START, JUMPED_CLOCK } = process.env;
const HEAD_START_S = 2;
const now = () => Date.now() / 1000;
const started = now();
const say = (line) => fs.writeSync(1, `${line}\n`);

let hasSeenJump = false;
let hasStruck = false;

function confessIf(isHarmful) {
  if (isHarmful) say("SABOTAGE");
  return isHarmful;
}

function isDue() {
  const hasJumped = now() > Number(JUMPED_CLOCK);
  hasSeenJump ||= hasJumped;
  const moments = { trial: now() < Number(LATE_START), faults: hasJumped, recovery: hasSeenJump && !hasJumped };
  if (hasStruck || !moments[MOMENT]) return false;
  hasStruck = true;
  return true;
}

function fail() {
  const ErrorClass = globalThis[ERROR] ?? { [ERROR]: class extends Error {} }[ERROR];
  confessIf(true);
  throw new ErrorClass("slot 7");
}

// An error in a worker thread or a task ends the server itself. So the process that fails is a forked one.
const strikes = {
  "process-error": () => require("node:child_process").fork(__filename),
  "thread-error": () => new (require("node:worker_threads").Worker)(__filename),
  "task-error": async () => fail(),
  "exit-0": () => confessIf(true) && process.exit(0),
};

module.exports = {
  strike(valuesSoFar) {
    if (FIRST_NODE === "yes" && valuesSoFar >= 2 && HARM in strikes && isDue()) strikes[HARM]();
  },
  start() {
    if (confessIf(HARM === "hang-after-restart" && fs.existsSync("has-started"))) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    }
    fs.writeFileSync("has-started", "");
  },
  mayCampaign(hasHadLeader) {
    if (FIRST_NODE === "yes") return true;
    if (!hasHadLeader) return now() > started + HEAD_START_S;
    return !confessIf(HARM === "no-failover");
  },
  waitsForAll: (votes) => confessIf(HARM === "stop-without-minority" && votes < 3),
  dropsAcknowledged(value) {
    say(`acknowledged ${value}`);
    return confessIf(HARM === "false-acknowledgement" && isDue());
  },
};

if (require.main === module) fail();
