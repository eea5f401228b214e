// A faulty gateway for tests/end_to_end/certificates. Forwards each request to a real one, and changes it and its
// answer by the sed scripts in the files `request.sed` and `answer.sed`. Writes its port to the file `port`.
//
//   node lying_gateway.js URL
const { execFileSync } = require('node:child_process');
const { writeFileSync } = require('node:fs');
const { createServer, request } = require('node:http');
const { text } = require('node:stream/consumers');

const edit = (script, input) => execFileSync('sed', ['-E', '-f', script], { input }).toString();

const server = createServer(async (asked, reply) => {
  const body = edit('request.sed', await text(asked));
  const headers = { ...asked.headers, 'content-length': Buffer.byteLength(body) };
  request(process.argv[2] + edit('request.sed', asked.url), { method: asked.method, headers }, async (answer) => {
    reply.writeHead(answer.statusCode, { 'content-type': 'application/json' });
    reply.end(edit('answer.sed', await text(answer)));
  }).end(body);
}).listen(0, '127.0.0.1', () => writeFileSync('port', `${server.address().port}`));
