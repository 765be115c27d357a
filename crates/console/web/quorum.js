// What a change of the members does to the quorum.

import { plural } from './format.js';

/** @typedef {{ id?: string, name?: string, is_learner?: boolean, runs_etcd?: boolean, status?: object }} Member */

/**
 * Returns the numbers of voters, of those that respond, of those that are not checked, and of those that a write needs.
 * @param {Member[]} members
 */
function tally(members) {
  const voters = members.filter((member) => !member.is_learner);
  const responding = voters.filter((member) => member.status).length;
  const unchecked = voters.filter((member) => member.runs_etcd).length;
  return { voters: voters.length, responding, unchecked, quorum: Math.floor(voters.length / 2) + 1 };
}

/**
 * Returns whether enough voters may be running for a write.
 * @param {Member[]} members
 */
export function mayHaveQuorum(members) {
  const { responding, unchecked, quorum } = tally(members);
  return responding + unchecked >= quorum;
}

/**
 * Returns a sentence about the quorum of these members.
 * @param {Member[]} members
 */
export function quorumText(members) {
  const { voters, responding, unchecked, quorum } = tally(members);
  if (voters === 0) return 'no voter.';
  const numbers = `${plural(voters, 'voter')}, ${responding} responding, ${quorum} needed.`;
  if (!mayHaveQuorum(members)) return `${numbers} The cluster stops.`;
  if (unchecked > 0) return `${numbers} Not checked, because they run etcd: ${unchecked}.`;
  const spare = responding - quorum;
  return `${numbers} ${spare > 0 ? `The cluster survives ${plural(spare, 'failure')}.` : 'The next failure stops the cluster.'}`;
}

/**
 * Returns whether the members that respond would be a quorum with one more voter. Members demand that even for a learner,
 * unless there is only one voter.
 * @param {Member[]} members
 */
export function mayGrow(members) {
  return tally(members).voters === 1 || mayHaveQuorum([...members, {}]);
}
