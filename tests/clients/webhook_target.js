// A target of a webhook that fails, hangs and loses answers. Checks signatures, and writes the id of each event that it
// got to FOLDER/ids. Used by tests/end_to_end/webhooks.
//
//   node webhook_target.js FOLDER PORT HANG_AT
import { createPublicKey, verify } from 'node:crypto';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';

const [folder, port, hangAt] = process.argv.slice(2);
let requests = 0;

function isSigned(headers, body) {
  const raw = Buffer.from(readFileSync(`${folder}/key`, 'utf8').trim().slice('whpk_'.length), 'base64');
  const key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x: raw.toString('base64url') }, format: 'jwk' });
  const text = Buffer.from(`${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`);
  return headers['webhook-signature']
    .split(' ')
    .filter((each) => each.startsWith('v1a,'))
    .some((each) => verify(null, text, key, Buffer.from(each.slice('v1a,'.length), 'base64')));
}

function answer(request, response, body) {
  const { id } = JSON.parse(body);
  requests += 1;
  if (requests === Number(hangAt)) return writeFileSync(`${folder}/hangs`, '');
  if (requests % 250 === 0) return response.writeHead(500).end();
  if (id !== request.headers['webhook-id'] || !isSigned(request.headers, body)) appendFileSync(`${folder}/wrong`, `${id}\n`);
  appendFileSync(`${folder}/ids`, `${id}\n`);
  return requests % 100 === 0 ? request.socket.destroy() : response.writeHead(204).end();
}

const server = createServer((request, response) => {
  const parts = [];
  request.on('data', (part) => parts.push(part));
  request.on('end', () => answer(request, response, Buffer.concat(parts).toString()));
});
server.listen(Number(port), '127.0.0.1', () => writeFileSync(`${folder}/port`, `${server.address().port}\n`));
