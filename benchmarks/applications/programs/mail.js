// mail.js LIBRARY ROLE: a web server or a worker. with_LIBRARY.js has send, inbox and work.
const http = require("http");

const [library, role] = process.argv.slice(2);
const application = require(`./with_${library}.js`);

function answer(request, response) {
  const [operation, ...values] = request.url.slice(1).split("/");
  application[operation](...values).then(
    (result = null) => response.end(JSON.stringify(result)),
    (error) => response.writeHead(500).end(error.message),
  );
}

if (role === "worker") {
  application.work();
} else {
  http.createServer(answer).listen(8000);
}
