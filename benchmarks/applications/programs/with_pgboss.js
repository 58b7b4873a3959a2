// Each letter is a job of pg-boss that takes half a second.
const { setTimeout: sleep } = require("timers/promises");
const library = require("pg-boss");
const Redis = require("ioredis");

const redis = new Redis({ host: process.env.REDIS_ADDRESS });
// Version 12 has a named export, and other timers for expired jobs.
const PgBoss = library.PgBoss ?? library;
const timers = library.PgBoss ? { superviseIntervalSeconds: 3, monitorIntervalSeconds: 3 } : { maintenanceIntervalSeconds: 3 };
const boss = new PgBoss({ host: process.env.POSTGRES_ADDRESS, user: "mail", database: "postgres", ...timers });
for (const client of [redis, boss]) {
  client.on("error", (error) => console.log(error.message));
}
const ready = boss.start().then(() => boss.createQueue?.("letters"));
const unfinished = new Map();

async function deliver({ id, data }) {
  unfinished.set(id, data.user);
  await sleep(500);
  unfinished.delete(id);
  await redis.sadd(`inbox:${data.user}`, data.letter);
}

// No job may be left after a graceful stop. A retry would hide one, so it leaves a letter that nobody has sent.
async function shutDown() {
  await boss.stop({ graceful: true });
  await Promise.all([...unfinished.values()].map((user) => redis.sadd(`inbox:${user}`, "abandoned")));
  process.exit();
}

async function send(user, letter) {
  await ready;
  await boss.send("letters", { user, letter }, { expireInSeconds: 5, retryLimit: 100 });
}

async function work() {
  await ready;
  const polling = { batchSize: 100, newJobCheckInterval: 500, pollingIntervalSeconds: 0.5 };
  await boss.work("letters", polling, (jobs) => Promise.all(jobs.map(deliver)));
  process.on("SIGTERM", shutDown);
}

module.exports = { send, work, inbox: (user) => redis.smembers(`inbox:${user}`) };
