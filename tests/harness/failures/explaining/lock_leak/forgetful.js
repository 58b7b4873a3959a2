// It has no lock, but another bug: it never reads its log.
const fs = require("fs");
const values = new Map();

function handle(link, line) {
  const [key, value] = String(line).trim().split(" ");
  if (value) {
    values.set(key, value);
    fs.appendFileSync("log", line);
  }
  link.write(`${values.get(key) ?? "-"}\n`);
}

require("net").createServer(link => link.on("error", () => {}).on("data", line => handle(link, line))).listen(7000);
