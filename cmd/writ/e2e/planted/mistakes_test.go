//go:build slow || long

package planted

// A mistake is a plausible change to one place in the program.
type mistake struct {
	is, cost string
	in       string // package and function
	change   change
	test     string // fails with the mistake
}

var mistakes = []mistake{
	// Once.
	{
		is:   "event id does not depend on the data",
		cost: "two instances claim one operation, because EventStoreDB reports success for an id that it already has",
		in:   "op.EventID", change: replacedName("data", "nil"),
		test: "TestClaimsHaveDistinctEventIDs",
	},
	{
		is:   "every successful append counts as the writer's own",
		cost: "the engine acts on a claim or announcement that is not on record",
		in:   "journal.AppendRecord", change: alwaysTrue("got"),
		test: "TestSuccessAtAnotherRevisionIsNotOurs",
	},
	{
		is:   "append ignores the expected revision",
		cost: "two claims of one operation succeed",
		in:   "pebblestore.decide", change: alwaysFalse("matches"),
		test: "TestOneOfSeveralAppendsInAGroupWins",
	},
	{
		is:   "request is sent again after a broken connection",
		cost: "the first one took effect, and the second hits the next guest with the VMID",
		in:   "api.send", change: repeatedOnError("RoundTrip"),
		test: "TestLaunchVerdict",
	},
	{
		is:   "operations on one guest run concurrently",
		cost: "the second destroys the successor of the first one's guest",
		in:   "targetlock.LockBlocked", change: alwaysTrue("queues"),
		test: "TestOneOpAtATimePerTarget",
	},

	// A no is never forgotten.
	{
		is:   "a later attempt doesn't check for a late no",
		cost: "after a crash, a repeat destroys a guest that people have kept",
		in:   "job.onClaimed", change: alwaysFalse("mayFollowLateNo"),
		test: "TestLaterAttemptChecksForALateNo",
	},

	// The model check follows a keep, a wait, a no and the turns.
	{
		is:   "modeled job doesn't read its guest's record",
		cost: "a file that was signed before people kept the guest destroys it",
		in:   "job.readGuestRecord", change: alwaysFalse("dependsOnGuestRecord"),
		test: "TestKeepAtEveryStep",
	},
	{
		is:   "modeled job takes an unreadable record for an empty one",
		cost: "one failed read of the ledger destroys a kept guest",
		in:   "job.onLookGuestRecord", change: alwaysFalse("Err"),
		test: "TestKeepAtEveryStep",
	},
	{
		is:   "modeled job ignores a new wait",
		cost: "a guest is destroyed a moment after people were told that it waits",
		in:   "job.onNewWaits", change: alwaysFalse("Name"),
		test: "TestWaitAtEveryStep",
	},
	{
		is:   "modeled job ignores a late no",
		cost: "a repeat runs a writ that people have declined",
		in:   "job.onLateNoes", change: alwaysFalse("Noes"),
		test: "TestNoAtEveryStep",
	},
	{
		is:   "modeled job ignores a no after it was held up",
		cost: "an op that the ledger has delayed is sent long after people have declined it",
		in:   "job.onHeldUp", change: alwaysFalse("Noes"),
		test: "TestNoAtEveryStep",
	},
	{
		is:   "modeled job takes no turn",
		cost: "a whole batch is announced at once, and then no cancellation stops it",
		in:   "job.takeTurn", change: alwaysTrue("TakesTurns"),
		test: "TestWaitsForATurn",
	},
	{
		is:   "modeled job keeps the gate's decision from before its turn",
		cost: "an op runs on a guest that left its role's pool while the op waited",
		in:   "job.onTurn", change: alwaysFalse("isPermitOld"),
		test: "TestWaitsForATurn",
	},

	// The announcement comes before the launch, and both are on disk.
	{
		is:   "request is sent before its announcement is durable",
		cost: "after a crash the guest is gone, but the record says that nothing was sent",
		in:   "journal.AppendRecord", change: replacedName("AppendUnknown", "AppendOK"),
		test: "TestAppendFaults",
	},
	{
		is:   "append reports success before the sync",
		cost: "the same after a power failure",
		in:   "pebblestore.acknowledgeAll", change: swapped("durable", "answer"),
		test: "TestPowerFailure",
	},

	// No false end.
	{
		is:   "every launch error proves that nothing started",
		cost: "a request without an answer took effect, and the next submission sends it again",
		in:   "job.onLaunch", change: alwaysTrue("IsDefinite"),
		test: "TestAttemptEnds",
	},
	{
		is:   "unknown effect allows another attempt",
		cost: "the first one destroyed the guest, the second one destroys the next guest with its VMID",
		in:   "op.TriggerOf", change: alwaysTrue("EffectNone"),
		test: "TestFold",
	},
	{
		is:   "missing task proves that none ran",
		cost: "the host has forgotten the task, and its operation ends with effect none",
		in:   "job.onNoTaskBehindFence", change: alwaysFalse("Complete"),
		test: "TestRecovery",
	},
	{
		is:   "node without quorum is trusted about a missing guest",
		cost: "the record reports success, but the guest still runs in the rest of the cluster",
		in:   "executor.probeDestroy", change: alwaysFalse("Quorate"),
		test: "TestProbe",
	},

	// The fence, and who leads.
	{
		is:   "unconfirmed fence counts",
		cost: "the operation ends with effect none, but its request still takes effect",
		in:   "job.onFenceRecorded", change: alwaysFalse("Confirmed"),
		test: "TestRecovery",
	},
	{
		is:   "protection is lifted while another operation needs it",
		cost: "the other operation's late request destroys a guest that the record calls untouched",
		in:   "engine.liftDue", change: alwaysTrue("target"),
		test: "TestProtectionStaysWhileAnotherFenceNeedsIt",
	},
	{
		is:   "protection set by others is lifted",
		cost: "a guest is destroyed although a user has protected it",
		in:   "executor.isProtected", change: alwaysTrue("sameWithoutProtection"),
		test: "TestAConfigurationThatOthersHaveLeftIsNotTheFences",
	},
	{
		is:   "guest is protected before that is on record",
		cost: "after a crash in between the guest stays protected forever",
		in:   "executor.protect", change: alwaysFalse("recordsWrite"),
		test: "TestASuccessorKnowsWhoProtectedTheGuest",
	},
	{
		is:   "fence does not protect the guest",
		cost: "a request whose token was already checked destroys it",
		in:   "executor.raiseFence", change: replacedCall("protect", "true"),
		test: "TestFenceStopsALateRequest",
	},
	{
		is:   "superseded instance launches",
		cost: "after an hour's pause it sends a request that its successor has settled",
		in:   "leader.ObstacleToSending", change: ignoredError("Holds"),
		test: "TestSuccessorFencesFirst",
	},
	{
		is:   "old copy of the ledger is not detected",
		cost: "a restored backup repeats operations that it doesn't know",
		in:   "leader.findMarked", change: alwaysTrue("Position", "0"),
		test: "TestLedgerAgainstItsMark",
	},
	{
		is:   "instance launches while another copy of the ledger is in use",
		cost: "both run the same writ",
		in:   "leader.Suspended", change: alwaysTrue("err"),
		test: "TestAnotherCopyOfTheLedgerStopsLaunching",
	},

	// The gate, and the second check.
	{
		is:   "writ for another ledger is accepted",
		cost: "it runs once in each cluster",
		in:   "gate.checkPlaceAndTime", change: alwaysFalse("audience"),
		test: "TestPermitRepeatsTheChecksOfAuthenticate",
	},
	{
		is:   "expired writ runs",
		cost: "the signers only approved the operation for an hour",
		in:   "gate.checkTime", change: alwaysFalse("Before", "expiresAt"),
		test: "TestPermitRepeatsTheChecksOfAuthenticate",
	},
	{
		is:   "revoked key counts",
		cost: "a stolen key still works",
		in:   "gate.stateAt", change: alwaysFalse("Before", "revokedAt"),
		test: "TestPermitRepeatsTheChecksOfAuthenticate",
	},
	{
		is:   "two signatures by one key count twice",
		cost: "one person forms a quorum of two",
		in:   "signedop.verify", change: alwaysTrue("Contains"),
		test: "TestTheDSSELibraryAgrees",
	},
	{
		is:   "parameters are not compared with the signed ones",
		cost: "the submitter can add a purge",
		in:   "gate.mismatch", change: alwaysFalse("Differs"),
		test: "TestEveryFieldOfAnIntentIsCompared",
	},
	{
		is:   "guest is not compared with the signed one",
		cost: "another guest that now has the VMID is destroyed",
		in:   "host.unmet", change: skipped("identityMismatch"),
		test: "TestAttemptEnds",
	},
	{
		is:   "volumes are not listed again before the launch",
		cost: "a disk that was exchanged after the survey is destroyed",
		in:   "executor.lastLook", change: alwaysFalse("changed"),
		test: "TestVolumeChangedAfterSurveyStopsLaunch",
	},
	{
		is:   "second check uses the old policy",
		cost: "a new policy doesn't stop operations that are already waiting",
		in:   "job.onLookPolicy", change: skipped("policy"),
		test: "TestSecondLook",
	},
	{
		is:   "announcement ignores a policy that has just changed",
		cost: "a revoked key doesn't stop an operation that is looking at its target",
		in:   "job.onLastPolicy", change: alwaysFalse("Serial"),
		test: "TestKeyRevokedDuringSecondLookStopsOp",
	},
	{
		is:   "guest's days in the recycle bin are not counted",
		cost: "a guest that was destroyed by mistake is gone at once",
		in:   "gate.checkUndo", change: alwaysFalse("Before"),
		test: "TestUndoDelaysDestroys",
	},
	{
		is:   "starts of a guest in the recycle bin are overlooked",
		cost: "a guest that is in use again is destroyed",
		in:   "bin.judge", change: alwaysFalse("Started"),
		test: "TestChangesInTheRecycleBin",
	},
	{
		is:   "guest that could not be destroyed leaves the list of the recycle bin",
		cost: "it stays protected, and people can no longer keep it",
		in:   "bin.InBin", change: replacedCall("Active", "g.State.Active() && g.State != StateStranded"),
		test: "TestGuestThatCouldNotBeDestroyedStaysInTheRecycleBin",
	},
	{
		is:   "withdrawing a request does not keep its guest",
		cost: "the command reports success, and a newer request destroys the guest",
		in:   "request.prepareKeep", change: alwaysTrue("hasWait"),
		test: "TestWithdrawingAnyRequestOfAWaitKeepsTheGuest",
	},

	// Kept means kept.
	{
		is:   "keep does not bar older orders",
		cost: "a file that was signed before people kept the guest destroys it",
		in:   "job.unmet", change: alwaysFalse("k"),
		test: "TestKeepBarsEarlierFiles",
	},
	{
		is:   "changed configuration does not strand a guest",
		cost: "a guest that people have begun to use again is destroyed",
		in:   "bin.Changed", change: alwaysFalse("Config"),
		test: "TestChangesInTheRecycleBin",
	},
	{
		is:   "late approval does not move the day",
		cost: "the guest is destroyed sooner than its approver was told",
		in:   "bin.laterDay", change: skipped("ApprovedAt"),
		test: "TestNoDestroyComesAsASurprise",
	},
	{
		is:   "policy that completes the approvals late leaves the day",
		cost: "a guest that people thought unapproved is destroyed within the hour",
		in:   "request.approvedSince", change: alwaysTrue("Serial", "PolicySerial"),
		test: "TestPolicyThatCompletesTheApprovalsLateMovesTheDay",
	},
	{
		is:   "request does not show the recorded state",
		cost: "people believe that a stranded guest will be destroyed, or miss that its day has moved",
		in:   "request.describe", change: alwaysFalse("Request", "Nonce"),
		test: "TestDayThatMovesPastTheExpiryStrandsTheGuest",
	},
	{
		is:   "marked guest is reported as kept",
		cost: "the command succeeds, but the guest stays protected, and doesn't start with its node",
		in:   "bin.leave", change: alwaysFalse("marked"),
		test: "TestKeptGuestHasItsOldConfiguration",
	},
	{
		is:   "keep ignores requests of an older version",
		cost: "after an upgrade, writ tells people that their guest isn't in the recycle bin",
		in:   "request.keep", change: alwaysFalse("err", "Active"),
		test: "TestGuestInAnOldLedgerCanBeKeptAtOnce",
	},
	{
		is:   "stranded guests are polled",
		cost: "an idle service floods the host with requests",
		in:   "bin.lookDaily", change: alwaysTrue("Before", "next"),
		test: "TestGuestsThatCannotGoAreNotPolled",
	},

	// The simulation's judge excuses a lost autostart and a keep that bars nothing, but only where the manual does.
	{
		is:   "keep leaves the autostart off",
		cost: "a kept guest doesn't start with its node",
		in:   "bin.barsAutostart", change: replacedCall("ContainsFunc", "!slices.ContainsFunc(l.Missing, isDisk)"),
		test: "TestSeeds",
	},
	{
		is:   "keep does not bar older orders in random histories",
		cost: "a file that was signed before people kept the guest takes its data",
		in:   "job.unmet", change: alwaysFalse("k"),
		test: "TestSeeds",
	},

	// A wait holds the whole guest.
	{
		is:   "wait does not hold older orders",
		cost: "a file that was signed before deletes a disk of a guest that people can still keep",
		in:   "job.holds", change: alwaysFalse("Holds"),
		test: "TestWaitHoldsEarlierFiles",
	},
	{
		is:   "wait does not hold standing orders",
		cost: "a script empties a guest in the recycle bin, or destroys one before its day",
		in:   "bin.HoldsAgainst", change: alwaysFalse("StandingOrder"),
		test: "TestWaitHoldsOpsUnderStandingOrders",
	},
	{
		is:   "wait that begins during the second look is overlooked",
		cost: "a guest is destroyed a moment after people were told that it waits",
		in:   "job.announced", change: alwaysFalse("mayBeHeld"),
		test: "TestWaitThatBeginsAfterTheSecondLookStopsTheLaunch",
	},
	{
		is:   "disk of a waiting guest can be attached to another guest",
		cost: "that guest overwrites it",
		in:   "gateway.refuseAttachment", change: alwaysFalse("refuseDiskOf"),
		test: "TestGatewayRefusesToAttachDiskOfWaitingGuest",
	},
	{
		is:   "standing order lifts later keeps",
		cost: "a tool destroys a guest that people have just kept again",
		in:   "bin.LiftedBy", change: replacedCall("isBefore", "(given.recorded && kept.at.IsZero())"),
		test: "TestStandingOrderLiftsOnlyTheKeepThatItLists",
	},

	// The record, and who reads it.
	{
		is:   "broken chain is not detected",
		cost: "the engine acts on an event that was edited in the store",
		in:   "op.Check", change: alwaysFalse("Chain"),
		test: "TestApplyRejectsCorruptRecords",
	},
	{
		is:   "audit trusts recorded decisions",
		cost: "an operation without signatures passes",
		in:   "audit.checkClaim", change: alwaysFalse("sameDecision"),
		test: "TestForgedEvents",
	},
	{
		is:   "change passes the gateway before it is on disk",
		cost: "after a power failure, no record says who made it",
		in:   "changefiles.write", change: replacedCall("Sync", "error(nil)"),
		test: "TestCallIsOnDiskBeforeItPasses",
	},

	// Standing orders.
	{
		is:   "standing order has no limit",
		cost: "a faulty controller destroys everything that it has created",
		in:   "gate.exceeded", change: alwaysTrue("Ops"),
		test: "TestLimitsHold",
	},
	{
		is:   "every guest counts as the client's own",
		cost: "a program destroys another user's guest that now has the VMID",
		in:   "gate.notOwn", change: alwaysTrue("Made", "guest"),
		test: "TestOpsUnderStandingOrders",
	},
	{
		is:   "freeze is not checked again",
		cost: "guests are destroyed after people have stopped all standing orders",
		in:   "job.checkStandingAgain", change: alwaysFalse("underStandingOrder"),
		test: "TestVoidBeforeTheLaunch",
	},

	// Standing orders with undo.
	{
		is:   "gate does not count the days of a standing order",
		cost: "a fault in the keeper destroys a guest that people can still keep",
		in:   "gate.checkStay", change: alwaysFalse("Before", "UndoTime"),
		test: "TestRemovalsUnderStandingOrdersWithUndo",
	},
	{
		is:   "destroy under an order with undo skips the recycle bin",
		cost: "a tool destroys a guest at once, although people signed for two weeks of undo",
		in:   "gate.checkUse", change: alwaysFalse("GuestDestroy"),
		test: "TestRemovalsUnderStandingOrdersWithUndo",
	},
	{
		is:   "audit does not count the days of a standing order",
		cost: "a guest that was destroyed early passes if the gate has the same mistake",
		in:   "audit.checkDays", change: alwaysFalse("launched", "undo"),
		test: "TestAuditChecksTheDaysUnderAStandingOrder",
	},
	{
		is:   "order without undo takes over beyond the limit",
		cost: "the excess of a runaway tool is destroyed at once",
		in:   "standing.decidersOf", change: replacedCall("ordersNamingTarget", "d.ordersNamingTarget(ctx, a, nil, now)"),
		test: "TestRemovalsBeyondTheLimitNeedApproval",
	},
	{
		is:   "renewal starts the limits again",
		cost: "a tool removes twice as many guests as people have signed for",
		in:   "standing.whyNoUse", change: alwaysFalse("i", "0"),
		test: "TestRenewalStrandsNoGuestAndDoublesNoLimit",
	},
	{
		is:   "token counts as a click",
		cost: "a tool's late call removes the next guest with the VMID, and no person is asked",
		in:   "orders.clicks", change: replacedCall("user", "c.AuthID"),
		test: "TestTokenIsNoClick",
	},

	// What the audit forgets to save memory.
	{
		is:   "audit forgets a request before its end",
		cost: "a request whose end is recorded late makes a sound record look forged",
		in:   "audit.forgetRequest", change: alwaysFalse("end", "Type"),
		test: "TestVerifyFindsMistakesAboutForgottenRequests",
	},
	{
		is:   "audit forgets a request with a wrong end",
		cost: "the record calls a request expired whose op has destroyed a guest, and audits as sound",
		in:   "audit.forgetRequest", change: alwaysFalse("expected"),
		test: "TestVerifyFindsMistakesAboutForgottenRequests",
	},
	{
		is:   "audit ignores events of a forgotten request",
		cost: "a forged second end of an old request goes unreported",
		in:   "audit.forgetRequest", change: skipped("ended", "request", "Stream"),
		test: "TestVerifyFindsMistakesAboutForgottenRequests",
	},
	{
		is:   "audit ignores events of a forgotten obstacle",
		cost: "a forged reason for an old delay goes unreported",
		in:   "audit.forgetRequest", change: skipped("ended", "stream"),
		test: "TestVerifyFindsMistakesAboutForgottenRequests",
	},
	{
		is:   "audit forgets whose stay it was",
		cost: "a guest that was restored with its marks makes a sound record look forged",
		in:   "audit.stay", change: alwaysFalse("found"),
		test: "TestVerifyRemembersWhoseStayWasForgotten",
	},
	{
		is:   "audit ignores events of a forgotten stay",
		cost: "a forged event gives an old stay in the recycle bin to another guest",
		in:   "audit.followsForgotten", change: alwaysTrue("isStay"),
		test: "TestVerifyRemembersWhoseStayWasForgotten",
	},
	{
		is:   "report forgets a guest without noting its end",
		cost: "an auditor reads that a request was declined, but not that its guest was destroyed later",
		in:   "period.noteGone", change: skipped("goneAt"),
		test: "TestReportSaysThatSparedGuestIsGone",
	},
	{
		is:   "audit forgets an unsound use of a standing order",
		cost: "a tool has destroyed a guest that it didn't make, and the record audits as sound",
		in:   "audit.forgetUse", change: alwaysFalse("sound"),
		test: "TestVerifyFindsMistakesAboutForgottenUses",
	},

	// The laws.
	{
		is:   "freeze leaves no trace on the host",
		cost: "a rollback of writ's machine ends a freeze",
		in:   "trace.kindOf", change: replacedName("TypeFrozen", "TypeUnfrozen"),
		test: "TestLawsHoldInKnownHistories/freeze_survives_a_rollback",
	},
	{
		is:   "takeover loads a file that brings a person back",
		cost: "a removed person destroys guests",
		in:   "policychange.ReadForStart", change: ignoredError("CheckLoad"),
		test: "TestLawsHoldInKnownHistories/removed_person_stays_out",
	},
	{
		is:   "reload ignores the file",
		cost: "a key still approves destroys after the end that people gave it",
		in:   "service.ReloadPolicy", change: replacedCall("ReloadPolicyFile", "s.policies.Adopt(ctx, policyFile{s}.checkUndoIsSafe)"),
		test: "TestLawsHoldInKnownHistories/reload_limits_a_key",
	},
	{
		is:   "keep does not follow a new name",
		cost: "a standing order destroys a guest that people have kept",
		in:   "bin.KeepToCarry", change: alwaysTrue("Found"),
		test: "TestLawsHoldInKnownHistories/keep_survives_a_new_name",
	},
	{
		is:   "voided order hands its guests to an older one",
		cost: "after people void the order of a runaway tool, it destroys guests at once",
		in:   "standing.ordersNamingGuest", change: replacedCall("hasUndo", "(h.hasUndo() && h.Voided == nil)"),
		test: "TestLawsHoldInKnownHistories/void_hands_no_guest_to_an_older_order",
	},
	{
		is:   "rule for a tool drops the backup",
		cost: "a guest is destroyed without the backup that the policy demands",
		in:   "gate.withBackups", change: alwaysFalse("standingUndo"),
		test: "TestLawsHoldInKnownHistories/rule_for_a_tool_drops_no_backup",
	},
	{
		is:   "end of a freeze gives no notice",
		cost: "overdue guests are destroyed before people can keep them",
		in:   "bin.laterDay", change: skipped("UnfrozenAt"),
		test: "TestLawsHoldInKnownHistories/unfreeze_gives_notice",
	},
	{
		is:   "a changed row of the cluster's list causes no check",
		cost: "for a day, writ promises a destroy that it will refuse",
		in:   "keeper.compareRow", change: alwaysTrue("wanted"),
		test: "TestLawsHoldInKnownHistories/forecast_follows_the_host",
	},
	{
		is:   "pins count as set after a failure",
		cost: "a job prunes a waiting guest's earlier backups, and people weren't warned",
		in:   "keeper.pinAll", change: alwaysFalse("failure"),
		test: "TestLawsHoldInKnownHistories/earlier_backups_outlast_the_job",
	},
	{
		is:   "gateway passes a copied line of a pin",
		cost: "writ lifts a person's protection without approval",
		in:   "gateway.keepPinLine", change: alwaysFalse("AddsPin"),
		test: "TestLawsHoldInKnownHistories/copied_line_lifts_no_protection",
	},
	{
		is:   "lift gives up on a storage that is off",
		cost: "pins stay for good, and fill the storage",
		in:   "keeper.unpinIn", change: alwaysFalse("err"),
		test: "TestLawsHoldInKnownHistories/no_pin_outlasts_the_wait",
	},
}
