// Saves the proof of a row's last change.
import { download, get, rowPath } from '../api.js';
import { t } from '../format.js';
import { to } from '../routes.js';
import { html, useState } from '../ui.js';
import { Card, Problem, withCode } from './basics.js';

/** The nodes sign a block shortly after it is final. */
export async function fetchProof(path, attempts = 10) {
  try {
    return (await get(`${path}/proof`)).proof;
  } catch (error) {
    if (error.code !== 'not_signed' || attempts === 1) throw error;
    await new Promise((resolve) => setTimeout(resolve, 500));
    return fetchProof(path, attempts - 1);
  }
}

export const verifyCommand = (file) => `tally verify ${file} --trust mesh.trust`;
/** The name must be safe in a shell, because the reader copies the command. */
export const proofFile = (table, key) =>
  `${[table, ...key]
    .join('-')
    .replace(/[^\p{L}\p{N}._-]/gu, '_')
    .slice(0, 80)}.proof`;
export const saveProof = (proof, table, key) => download([proof], proofFile(table, key), 'application/octet-stream');

/** Returns {busy, error, save}. */
export function useProofDownload(table, key) {
  const [state, setState] = useState({});
  function save() {
    setState({ busy: true });
    fetchProof(rowPath(table, key))
      .then((proof) => saveProof(proof, table, key))
      .then(
        () => setState({}),
        (error) => setState({ error }),
      );
  }
  return { ...state, save };
}

export function Proof({ table, row, rights }) {
  const key = table.key.map((name) => row[name]);
  const { busy, error, save } = useProofDownload(table.table, key);
  const isWhole = rights.every((x) => x.given || !x.right.startsWith('see '));
  return html`
    <${Card} title=${t('proof')} actions=${isWhole && html`<button disabled=${busy} onClick=${save}>${t('proof.download')}</button>`}>
      ${error && html`<${Problem} error=${error} />`}
      <p class="padded muted">${withCode(isWhole ? t('proof.about', { command: verifyCommand(proofFile(table.table, key)) }) : t('proof.hidden'))}</p>
      ${isWhole && html`<footer><a href=${to(['proof', table.table, ...key])}>${t('proof.print')}</a></footer>`}
    <//>`;
}
