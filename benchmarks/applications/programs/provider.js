// A mock of a payment provider. It ignores a charge whose idempotency key it knows.
const fs = require("fs");
const http = require("http");

const FILE = "charges.json";
const charges = fs.existsSync(FILE) ? JSON.parse(fs.readFileSync(FILE)) : [];

function execute(request, body) {
  if (request.method === "GET") {
    const customer = new URLSearchParams(request.url.split("?")[1]).get("customer");
    return { data: charges.filter((charge) => charge.customer === customer) };
  }
  const key = request.headers["idempotency-key"];
  if (!key || charges.every((charge) => charge.key !== key)) {
    charges.push({ key, ...Object.fromEntries(new URLSearchParams(body)) });
  }
  return {};
}

process.on("SIGTERM", () => {
  fs.writeFileSync(FILE, JSON.stringify(charges));
  process.exit();
});
http.createServer((request, response) => {
  let body = "";
  request.on("data", (part) => (body += part));
  request.on("end", () => response.end(JSON.stringify(execute(request, body))));
}).listen(8000);
