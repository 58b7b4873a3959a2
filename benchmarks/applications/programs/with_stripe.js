// Each letter is a charge for its postage, at the mock in provider.js.
const Stripe = require("stripe");

const mock = { protocol: "http", host: process.env.PROVIDER_ADDRESS, port: 8000 };
const { charges } = new Stripe("unused", { ...mock, maxNetworkRetries: 0, telemetry: false, timeout: 5000 });

async function send(user, letter) {
  await charges.create({ customer: user, description: letter });
}

async function inbox(user) {
  const { data } = await charges.list({ customer: user });
  return data.map((charge) => charge.description);
}

module.exports = { send, inbox };
