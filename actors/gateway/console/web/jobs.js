// Jobs: the node runs `tally job` in a sandbox. It keeps nothing between jobs, so each one sends its file.
import { Failure, get, revealing, send } from './api.js';

/** `off` is the Failure that says why the node runs no jobs. */
export async function describeJobs() {
  const { max_file_bytes: maxFileBytes, off } = await get('/v1/jobs');
  return { maxFileBytes, off: off && new Failure(off) };
}

async function* linesOf(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part; !(part = await reader.read()).done;) {
    const lines = part.value.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop();
    yield* lines.filter(Boolean);
  }
}

/**
 * Returns the job's result, or throws a Failure; its code is "cancelled" if `signal` has aborted the job.
 * `onProgress` gets { waiting: true }, or { label, done, total }; `total` is 0 if it is not known.
 * Without `reveals`, a job that needs an encrypted value fails with the code "masked".
 */
export async function runJob(kind, request, { file = '', signal, onProgress, reveals } = {}) {
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const body = new Blob([JSON.stringify({ zone, language: document.documentElement.lang, ...request }), '\n', file]);
  const headers = { 'Tallymesh-Proof': localStorage.getItem('proof'), ...(reveals && revealing()) };
  let last = {};
  try {
    const response = await send(`/v1/jobs/${kind}`, { method: 'POST', headers, body, signal });
    for await (const line of linesOf(response)) {
      if (!line.startsWith('{"progress"') && !line.startsWith('{"waiting"'))
        last = line; // an error can follow half a result
      else onProgress?.(JSON.parse(line).progress ?? { waiting: true });
    }
    last = typeof last === 'string' ? JSON.parse(last) : last;
  } catch (failure) {
    throw signal?.aborted
      ? new Failure({ code: 'cancelled' })
      : failure instanceof Failure
        ? failure
        : new Failure({ code: 'job_stopped' });
  }
  if ('result' in last) return last.result;
  throw new Failure(last.error ?? { code: 'job_stopped' });
}

/** The content of a file in a job's result. */
export const bytesOf = ({ base64 }) => Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
