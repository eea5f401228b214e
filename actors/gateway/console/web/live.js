// Keeps screens up to date. Blocks arrive through the event stream. The state of the mesh is
// polled, because a mesh that has stopped sends no events.
import { get } from './api.js';
import { useLayoutEffect, useRef, useState } from './ui.js';

const pollMs = 1000;

/** The responses of /v1/session, /v1/mesh and /v1/why. With `stale`, the last poll has failed. */
export const live = { session: null, mesh: null, why: null, stale: false };
export const announce = (name, detail) => dispatchEvent(new CustomEvent(name, { detail }));
export const isAuditor = () => live.session.roles.includes('auditor');
/** The node refuses the operations of such an account. */
export const isReadOnly = () => isAuditor() && !live.session.admin;
/** At another node than its own or its host, an account must sign its operations. */
export const isGuest = () => live.session.standing === 'guest';
export const isHosted = () => live.session.standing === 'hosted';
/** It administers a party that has a node, though perhaps another one than this. */
export const mayOperateNode = () => live.session.admin && live.session.host === live.session.home;
/** By the node's clock. */
export const now = () => live.mesh?.now_ms ?? Date.now();

export function useEvent(name, listener) {
  const newest = useRef();
  newest.current = listener;
  useLayoutEffect(() => {
    const call = (event) => newest.current(event);
    addEventListener(name, call);
    return () => removeEventListener(name, call);
  }, [name]);
}

/** Renders the component again after each poll. */
export function useLive() {
  const [, update] = useState();
  useEvent('mesh', update);
  return live;
}

/** Follows the node until the returned function is called. */
export function follow() {
  const { admin, standing } = live.session;
  const ask = (path) => get(path, {}, { timeoutMs: 4000 });
  let stream, timer, stopped;

  // Browsers open only six connections to a node, so hidden tabs close their streams.
  function connect() {
    if (document.hidden) return stream?.close();
    if (stream && stream.readyState !== EventSource.CLOSED) return;
    stream = new EventSource('/v1/events?kinds=block,erase');
    for (const kind of ['block', 'erase']) stream.addEventListener(kind, () => announce(kind));
  }

  async function poll() {
    const answer = await Promise.all([ask('/v1/mesh'), admin && standing === 'own' ? ask('/v1/why').catch(() => null) : null]).catch(
      (failure) => void (failure.status === 403 && announce('sessionend')),
    );
    if (stopped) return;
    timer = setTimeout(poll, pollMs);
    if (answer) {
      // Also covers blocks that were stored while there was no stream.
      if (live.stale || answer[0].height !== live.mesh?.height) announce('block');
      [live.mesh, live.why] = answer;
      connect();
    }
    live.stale = !answer;
    announce('mesh');
  }

  poll();
  return () => {
    stopped = true;
    clearTimeout(timer);
    stream?.close();
    Object.assign(live, { mesh: null, why: null, stale: false });
  };
}

/**
 * Calls `load` now, after blocks (at most once in `pauseMs`), and twice a minute, because deadlines pass.
 * Returns {data, newest, error, waiting, show, retry, refresh}. `idsOf(data)` lists the rows on the screen: if they
 * change, the new data waits until `show` is called, and `waiting.added` counts the new rows.
 */
export function useLoad(load, idsOf = () => [], pauseMs = 1000) {
  const [state, setState] = useState({});
  const job = useRef({ running: false, nextAt: 0 }).current;

  function merged(shown, data) {
    const [before, after] = [idsOf(shown), idsOf(data)];
    if (String(before) === String(after)) return { data };
    const known = new Set(before);
    return { data: shown, waiting: { data, added: after.filter((id) => !known.has(id)).length } };
  }

  async function run() {
    const { force } = job;
    const began = performance.now();
    Object.assign(job, { running: true, again: false, force: false });
    try {
      const data = await load();
      setState((old) => (force || !old.data ? { data } : merged(old.data, data)));
    } catch (error) {
      setState((old) => ({ ...old, error }));
    }
    // A slow node is asked less often.
    Object.assign(job, { running: false, nextAt: began + Math.max(pauseMs, 5 * (performance.now() - began)) });
    if (job.ended) return;
    job.timer = setTimeout(refresh, 30000);
    if (job.again) refresh();
  }

  function refresh(force = false) {
    job.force ||= force;
    job.again = true;
    if (job.running || document.hidden) return;
    clearTimeout(job.timer);
    job.timer = setTimeout(run, job.force ? 0 : job.nextAt - performance.now());
  }

  useLayoutEffect(() => {
    run();
    return () => {
      job.ended = true;
      clearTimeout(job.timer);
    };
  }, []);
  const refreshSoon = () => job.again || refresh();
  useEvent('block', refreshSoon);
  useEvent('visibilitychange', () => refresh());
  useEvent('erase', () => refresh(true)); // an erased row must not stay on the screen
  useEvent('performed', () => refresh(true));
  const show = () => state.waiting && setState({ data: state.waiting.data });
  useEvent('beforeprint', show);
  return { ...state, newest: state.waiting?.data ?? state.data, show, retry: () => refresh(true), refresh: refreshSoon };
}
