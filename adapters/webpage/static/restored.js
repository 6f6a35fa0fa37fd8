// A restored ledger lacks what happened after its backup, so the page must not say that such an order didn't run.

/**
 * mayHaveRun reports whether an operation or a request may have run after the backup.
 * @param {{status?: {may_have_run?: boolean}}} order
 * @returns {boolean}
 */
export const mayHaveRun = ({ status }) => Boolean(status?.may_have_run);

export const mayHaveRunText =
  'It may have run after the backup from which writ was restored. Check its target and the task history in Proxmox VE.';
