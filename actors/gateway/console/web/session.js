// The ways to log in, and the report that a person is at the screen. ../../login/README.md explains them.
import { get, send, sendWithProof } from './api.js';

/** The last response of /console/state. */
export const loginState = { oidc: false, passwords: true, tokens: true, idle_ms: Infinity };

/** Null if the browser is not logged in. */
export async function currentSession() {
  Object.assign(loginState, await get('/console/state'));
  return loginState.logged_in ? get('/v1/session') : null;
}

export async function loginStep(name, body = {}) {
  const options = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body), timeoutMs: 60000 };
  return (await send(`/v1/login/${name}`, options)).json();
}

function remember({ proof }) {
  localStorage.setItem('proof', proof);
  localStorage.setItem('activity', Date.now());
}

/** `secret` is a token, or that of a link. */
export async function startWithToken(secret) {
  const response = await send('/v1/session', { method: 'POST', headers: { Authorization: `Bearer ${secret}` } });
  remember(await response.json());
}

/** Keyboards and input methods can encode the same characters differently. */
export async function startWithPassword(step, { password, code, ...rest }) {
  remember(await loginStep(step, { ...rest, password: password.normalize('NFKC'), code: code.normalize('NFKC').replaceAll(' ', '') }));
}

/** Only this tab has the ticket, so nobody else can finish this login, or make this tab finish theirs. */
export async function goToProvider() {
  const { url, ticket } = await loginStep('redirect');
  sessionStorage.setItem('login', JSON.stringify({ ticket, screen: location.hash }));
  location.assign(url);
}

export const isBackFromProvider = () => new URLSearchParams(location.search).has('state');

export async function startWithProvider() {
  const { state, code, error } = Object.fromEntries(new URLSearchParams(location.search));
  const { ticket = '', screen = '' } = JSON.parse(sessionStorage.getItem('login')) ?? {};
  sessionStorage.removeItem('login');
  history.replaceState(null, '', `/${screen}`);
  remember(await loginStep('oidc', { ticket, state, code, error }));
}

/** Reports clicks, keys and scrolling until the returned function is called. Nothing else keeps a session alive. */
export function reportActivity() {
  const listening = new AbortController();
  function report() {
    if (Math.abs(Date.now() - localStorage.getItem('activity')) < loginState.idle_ms / 30) return;
    localStorage.setItem('activity', Date.now());
    sendWithProof('POST', '/v1/session/activity').catch(() => {}); // the frame shows a lost connection
  }
  for (const name of ['pointerdown', 'keydown', 'wheel'])
    addEventListener(name, report, { capture: true, passive: true, signal: listening.signal });
  return () => listening.abort();
}
