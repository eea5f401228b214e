// An OpenID provider for tests/console/login_test.py. It prints its issuer, and accepts any user with any password.
// POST /rotate replaces its key. POST /forge makes it change the next ID token: {header, claims, foreign_key, signature}.
//
//   node oidc_provider.js MODULES_DIRECTORY REDIRECT_URI CLIENT_SECRET TLS_CERTIFICATE TLS_KEY
import { createHmac, generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { json } from 'node:stream/consumers';

const [modules, redirectUri, clientSecret, certificateFile, keyFile] = process.argv.slice(2);
const { default: Provider } = await import(`${modules}/node_modules/oidc-provider/lib/index.js`);
const server = createServer({ cert: readFileSync(certificateFile), key: readFileSync(keyFile) }).listen(0, '127.0.0.1');
await once(server, 'listening');
const issuer = `https://127.0.0.1:${server.address().port}`;
let forgery;
console.warn = () => {}; // that these settings are not for production

const newKeys = (algorithm) => generateKeyPairSync(algorithm === 'RS256' ? 'rsa' : 'ec', { modulusLength: 2048, namedCurve: 'P-256' });

function forged(token, keys, { header = {}, claims = {}, foreign_key: foreignKey, signature }) {
  const parts = [header, claims].map((changes, i) => ({ ...JSON.parse(Buffer.from(token.split('.')[i], 'base64url')), ...changes }));
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  const key = (foreignKey ? newKeys(parts[0].alg) : keys).privateKey;
  const raw =
    header.alg === 'HS256'
      ? createHmac('sha256', keys.publicKey.export({ type: 'spki', format: 'pem' }))
          .update(signed)
          .digest()
      : sign('sha256', Buffer.from(signed), { key, dsaEncoding: 'ieee-p1363' });
  return `${signed}.${signature ?? raw.toString('base64url')}`;
}

function newProvider(algorithm) {
  const keys = newKeys(algorithm);
  const provider = new Provider(issuer, {
    clients: [
      { client_id: 'tallymesh', client_secret: clientSecret, redirect_uris: [redirectUri], id_token_signed_response_alg: algorithm },
    ],
    jwks: { keys: [{ ...keys.privateKey.export({ format: 'jwk' }), kid: randomUUID() }] },
    pkce: { required: () => true },
    claims: { email: ['email', 'email_verified'] },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, email: sub, email_verified: true }) }),
  });
  provider.use(async (context, next) => {
    await next();
    if (!forgery || !context.body?.id_token) return;
    context.body.id_token = forged(context.body.id_token, keys, forgery);
    forgery = null;
  });
  return provider.callback();
}

console.log(issuer);
let serve = newProvider('RS256');
server.on('request', async (request, response) => {
  if (request.url === '/rotate') serve = newProvider(await json(request));
  else if (request.url === '/forge') forgery = await json(request);
  else return serve(request, response);
  response.end();
});
