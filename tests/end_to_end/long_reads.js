// The clients of the test `long_reads`.
//
//   node long_reads.js URL TOKEN READER_TOKEN...
const assert = require('node:assert');
const { randomBytes } = require('node:crypto');

const [url, ownToken, ...readers] = process.argv.slice(2);
const table = '/v1/tables/people.persons';

async function ask(token, path, body) {
  const headers = { 'Authorization': `Bearer ${token}`, 'Content-Type': 'application/json' };
  const response = await fetch(url + path, { method: body ? 'POST' : 'GET', headers, body });
  await response.arrayBuffer();
  return response.status;
}

// A comparison::question for the field "id". Its new secret makes the node read all rows.
const question = () => Buffer.concat([randomBytes(32), Buffer.from('\x01\0\0\0\x02\0\0\0id'), Buffer.alloc(29)]);
const compare = (token) => ask(token, `${table}/comparison`, question());
const digest = (token) => ask(token, '/v1/digest');

const store = JSON.stringify({
  contract: 'people',
  action: 'store',
  arguments: { table: 'persons', row: { id: 'new', name: 'new' } },
});

// Each reader sends `count` slow requests at once. The quick ones must overtake most of them.
async function overtake(slow, count) {
  let served = 0;
  let onServed;
  const firstServed = new Promise((resolve) => (onServed = resolve));
  const send = async (token) => {
    const status = await slow(token);
    assert.ok(status === 200 || (count > 1 && status === 503), `${slow.name}: ${status}`);
    if (status === 200) onServed(++served);
  };
  const all = Promise.all(readers.flatMap((token) => Array(count).fill(token)).map(send));
  await Promise.race([firstServed, all]);
  const statuses = await Promise.all([
    ask(ownToken, `${table}/rows/p1`),
    ask(ownToken, `${table}/rows?name=name-1`),
    ask(ownToken, '/v1/operations', store),
  ]);
  const servedEarlier = served;
  await all;
  assert.deepStrictEqual(statuses, [200, 200, 202]);
  const report = `${slow.name}: ${servedEarlier} of ${served} came before the quick requests`;
  assert.ok(servedEarlier <= (served * 2) / 3, report);
  console.log(`ok: ${report}`);
}

(async () => {
  await overtake(compare, 1);
  await overtake(digest, 1);
  await overtake(compare, 7); // more than the gateway takes at once
})();
