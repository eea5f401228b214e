// A target of webhooks that verifies them with the library of Standard Webhooks, and accepts them in unusual ways: the path
// chooses one. Works in the current directory: checks with each line of PATH.secret, and appends events to PATH.events.
// Used by tests/end_to_end/answers.
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';

const hints = { link: '</a.css>; rel=preload' };
const answers = {
  plain: (response) => response.end('ok'),
  held: (response) => response.end('ok'),
  early: (response) => response.writeEarlyHints(hints, () => response.end('ok')),
  many_early(response) {
    response.writeContinue();
    response.writeProcessing();
    response.writeEarlyHints(hints);
    response.end('ok');
  },
  long: (response) => response.setHeader('Content-Security-Policy', 'x'.repeat(60_000)).end('ok'),
  large: (response) => response.end('x'.repeat(5_000_000)),
  async endless(response) {
    for (; !response.destroyed; await setTimeout(20)) response.write('x');
  },
  silent: (response) => response.writeHead(200, { 'Content-Length': 2 }).flushHeaders(),
};

async function verify(path, body, headers) {
  const { Webhook } = await import('standardwebhooks');
  try {
    for (const secret of readFileSync(`${path}.secret`, 'utf8').trim().split('\n')) new Webhook(secret).verify(body, headers);
  } catch (failure) {
    appendFileSync('unverified', `${path}: ${failure.message}\n`);
  }
}

const server = createServer(async (request, response) => {
  const path = request.url.slice(1);
  const body = await text(request);
  // Does not record the event that was sent before the file "released" existed.
  if (path === 'held' && !existsSync('released')) {
    writeFileSync('holding', '');
    while (!existsSync('released')) await setTimeout(20);
    return response.end();
  }
  if (path !== 'held') await verify(path, body, request.headers); // so the scenario with this path needs no npm module
  appendFileSync(`${path}.events`, `${body}\n`);
  answers[path](response);
});
server.listen(0, '127.0.0.1', () => writeFileSync('port', `${server.address().port}\n`));
