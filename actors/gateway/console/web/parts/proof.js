// Saves the proof of a row's last change.
import { get, rowPath } from '../api.js';
import { t } from '../format.js';
import { html, useState } from '../ui.js';
import { Card, Problem, withCode } from './basics.js';
import { download } from './csv.js';

/** The nodes sign a block shortly after it is final. */
async function fetchProof(path, attempts = 10) {
  try {
    return (await get(`${path}/proof`)).proof;
  } catch (error) {
    if (error.code !== 'not_signed' || attempts === 1) throw error;
    await new Promise((resolve) => setTimeout(resolve, 500));
    return fetchProof(path, attempts - 1);
  }
}

export function Proof({ table, row, rights }) {
  const [{ busy, error }, setState] = useState({});
  const key = table.key.map((name) => row[name]);
  // The name must be safe in a shell, because the reader copies the command.
  const file = `${[table.table, ...key].join('-').replace(/[^\p{L}\p{N}._-]/gu, '_').slice(0, 80)}.proof`;
  const isWhole = rights.every((x) => x.given || !x.right.startsWith('see '));

  function save() {
    setState({ busy: true });
    fetchProof(rowPath(table.table, key)).then((proof) => download([proof], file, 'application/octet-stream'))
      .then(() => setState({}), (failure) => setState({ error: failure }));
  }

  return html`
    <${Card} title=${t('proof')} actions=${isWhole && html`<button disabled=${busy} onClick=${save}>${t('proof.download')}</button>`}>
      ${error && html`<${Problem} error=${error} />`}
      <p class="padded muted">${withCode(isWhole ? t('proof.about', { file }) : t('proof.hidden'))}</p>
    <//>`;
}
