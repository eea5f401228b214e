// Which parties a contract lets write and read.
import { get } from '../../api.js';
import { useLoad } from '../../live.js';
import { useLayoutEffect, useState } from '../../ui.js';
import { loadRights } from '../contracts/declarations.js';

const pauseMs = 10000;
const writingRights = ['store', 'delete', 'erase', 'call'];

/** The mesh's own contracts of which the account may read a table. Their `tables` are only those. */
async function loadContracts() {
  const [contracts, tables] = await Promise.all([get('/v1/contracts'), get('/v1/tables')]);
  const readable = new Set(tables.filter((table) => table.readable).map((table) => table.table));
  return contracts
    .map((contract) => ({ ...contract, tables: contract.tables.filter((table) => readable.has(table)) }))
    .filter((contract) => !contract.builtin && contract.tables.length > 0);
}

export const useContracts = () => useLoad(loadContracts, undefined, pauseMs);

/** Returns {rights, error, retry}. `rights` lists {right, grantees} of the contract's readable tables and of its actions. */
export function useRights(contract) {
  const version = contract && String([contract.digest, contract.tables]);
  const [outcome, setOutcome] = useState({});
  const [attempt, setAttempt] = useState(0);
  useLayoutEffect(() => {
    if (!contract) return;
    let isWanted = true;
    const finish = (result) => isWanted && setOutcome({ version, ...result });
    const isVisible = (owner) => owner.action || contract.tables.includes(owner.table);
    loadRights(contract).then(
      (owners) => finish({ rights: owners?.filter(isVisible).flatMap((owner) => owner.rights) }),
      (error) => finish({ error }),
    );
    return () => (isWanted = false);
  }, [version, attempt]);
  return { ...(contract && outcome.version === version && outcome), retry: () => setAttempt(attempt + 1) };
}

function includes({ kind, name, parties: owners }, party) {
  if (kind === 'tier') return name === party.tier;
  if (kind === 'party') return name === party.party;
  if (kind === 'account') return name.split('@')[1] === party.party;
  // Without a map of owners, a row can name any party.
  if (kind === 'party_in') return !owners || Object.values(owners).includes(party.party);
  return kind === 'anyone';
}

/**
 * Returns {write, read}. Each is "all" if some account of the party has the right for all rows of some table, "own" if it has it
 * only for the party's own rows, and otherwise "none". Only the code of an action knows what it changes, so calling one counts as writing.
 */
export function roleOf(party, rights) {
  const granteesOf = (names) => rights.filter(({ right }) => names.includes(right)).flatMap(({ grantees }) => grantees);
  function extentOf(grantees) {
    const matching = grantees.filter((grantee) => includes(grantee, party));
    return matching.length === 0 ? 'none' : matching.every(({ kind }) => kind === 'party_in') ? 'own' : 'all';
  }
  const readers = granteesOf(['read']);
  const [write, read] = [extentOf(granteesOf(writingRights)), extentOf(readers)];
  const readsAsAuthor = write !== 'none' && readers.some(({ kind }) => kind === 'author');
  return { write, read: read === 'none' && readsAsAuthor ? 'own' : read };
}
