// A proxy with a wrong route. It answers 404 if the path matches the pattern, and prints that path. It forwards all
// other requests to a gateway. Writes its port to the file `port`.
//
//   node proxy.js URL PATTERN
const { writeFileSync } = require('node:fs');
const { createServer, request } = require('node:http');

const [gateway, pattern] = process.argv.slice(2);

const server = createServer((asked, reply) => {
  if (new RegExp(pattern).test(asked.url)) {
    console.log(asked.url);
    return reply.writeHead(404, { 'content-type': 'text/html' }).end('<h1>Not Found</h1>');
  }
  const forwarded = request(gateway + asked.url, { method: asked.method, headers: asked.headers }, (answer) => {
    answer.pipe(reply.writeHead(answer.statusCode, answer.headers));
  });
  asked.pipe(forwarded.on('error', () => reply.destroy()));
}).listen(0, '127.0.0.1', () => writeFileSync('port', `${server.address().port}`));
