// A client of one node, for the harness to start. As written, it talks to the example store; put your own client library
// into connect and perform.
//
// Each line of standard input is a request, such as {"f": "write", "args": ["k", "v1"]}. Each gets one line on standard
// output, whose type is "ok" (it happened), "fail" (it certainly did not) or "info" (unknown). Log to standard error.
import { once } from "node:events";
import { createConnection } from "node:net";
import { createInterface } from "node:readline";

const address = process.argv[2];
let connection;

async function connect() {
  const socket = createConnection(7000, address);
  await once(socket, "connect");
  const lines = createInterface({ input: socket }).on("error", () => lines.close());
  return { socket, replies: lines[Symbol.asyncIterator]() };
}

// It must not retry: an operation that runs twice looks like a bug in the server.
async function perform({ f, args }) {
  if (f !== "read" && f !== "write") return { type: "fail", reached: false, error: `unknown operation ${f}` };
  try {
    connection ??= await connect();
  } catch (error) {
    return { type: "fail", reached: false, error: error.message }; // true if the node itself refuses
  }
  try {
    connection.socket.write(JSON.stringify([f, ...args]) + "\n");
    const line = await connection.replies.next();
    if (line.done) throw new Error("the connection was closed");
    const reply = JSON.parse(line.value);
    if (reply?.error) throw new Error(reply.error);
    return { type: "ok", value: reply };
  } catch (error) {
    return { type: "info", error: error.message }; // the harness then starts a new process
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await perform(JSON.parse(line))));
}
process.exit();
