// Has the node compare its audit log with the digests on the chain.
import { get } from '../../api.js';
import { number, size, t, time } from '../../format.js';
import { Warning } from '../../parts/admin.js';
import { Card, Table, withCode } from '../../parts/basics.js';
import { Icon } from '../../parts/icons.js';
import { JobState, useJob } from '../../parts/query.js';
import { html } from '../../ui.js';

async function verify({ signal, onProgress }) {
  const pages = [];
  const sum = (all, name) => all.reduce((total, x) => total + x[name], 0);
  do {
    pages.push(await get('/v1/audit/verification', { after: pages.at(-1)?.next }, { signal }));
    onProgress({ done: sum(pages, 'verified_entries') });
  } while (pages.at(-1).next);
  const { files } = await get('/v1/audit/files');
  return {
    verified: sum(pages, 'verified_entries'),
    expired: sum(pages, 'expired_entries'),
    expiredMs: Math.max(...pages.map((x) => x.expired_through_ms)),
    late: sum(pages, 'late_entries'),
    otherBytes: sum(files, 'size_bytes') - sum(pages, 'verified_bytes'),
    mismatches: pages.flatMap((x) => x.mismatches).filter((x, i, all) => x.file !== all[i - 1]?.file),
  };
}

function Report({ verified, expired, expiredMs, late, otherBytes, mismatches }) {
  const tone = mismatches.length ? 'bad' : verified ? 'good' : 'warn';
  return html`
    <section class="verdict ${tone}" role="status">
      <div class="summary">
        <${Icon} name=${tone} />
        <div class="grow">
          <h2>${t(`audit.verified.${tone}`, { n: verified })}</h2>
          ${(tone !== 'good' || otherBytes > 0) && html`<p>${t(`audit.verified.${tone}.hint`, { size: size(otherBytes) })}</p>`}
          ${expired > 0 && html`<p>${t('audit.expired', { n: expired, time: time(expiredMs) })}</p>`}
        </div>
      </div>
    </section>
    ${late > 0 && html`<${Warning}>${t('audit.late', { n: late })}<//>`}
    ${
      tone === 'bad' &&
      html`
      <${Card}>
        <${Table} rows=${mismatches} columns=${[
          [t('audit.file'), (x) => html`<code>${x.file}</code>`],
          [t('state'), (x) => t(`audit.file.${x.problem}`)],
          [t('audit.lines'), (x) => `${number(x.first_line)} – ${number(x.last_line)}`],
        ]} />
      <//>`
    }`;
}

export function Verification() {
  const job = useJob();
  return html`
    <div class="actions"><button class="primary" disabled=${job.busy} onClick=${() => job.start(verify)}>${t('audit.verify.start')}</button></div>
    <${JobState} of=${job} />
    ${job.data && html`<${Report} ...${job.data} />`}
    <p class="muted">${withCode(t('audit.verify.elsewhere'))}</p>`;
}
