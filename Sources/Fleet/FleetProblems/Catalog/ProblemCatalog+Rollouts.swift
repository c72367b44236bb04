import Problems

extension ProblemCatalog {
    static let rollouts = Section(
        title: "Rollouts",
        codes: [
            .rolloutFailed, .activeRevisionFaulty, .rollbackTargetIncomplete, .rolloutRunFailed,
            .runnerStopped, .rolloutNotRun, .rolloutPostponed, .rolloutSettingsFailed, .timeZoneUnknown,
            .deltasLackSpace, .deltasLackMemory, .deltasLackEncoder, .deltasLackBase, .deltasQueueFull,
            .deltasFailed, .rolloutListCorrupt, .rolloutRecordsCorrupt, .runRecordsCorrupt,
        ])
}

extension ProblemCode {
    package static let rolloutFailed = ProblemCode(
        "rollout_failed", .error,
        summary: "a rollout has failed",
        text: "rollout {subject} failed: {reason}",
        remedy: """
            fix that cause; the node tries again by itself, but a failed program needs edgenode rollout run \
            {subject:shell} --retry; if the revision is bad, run edgenode rollout rollback {subject:shell} at the \
            head office
            """)

    package static let activeRevisionFaulty = ProblemCode(
        "active_revision_faulty", .error,
        summary: "clients may be unable to pull the active revision of a rollout",
        text: "rollout {subject}: clients may be unable to pull the active revision {revision}: {reason}",
        remedy: "the node keeps repairing and checking the revision; if this lasts, run edgenode doctor",
        siteRemedy: """
            the node keeps repairing and checking the revision; if this lasts, run edgenode site doctor \
            {site:shell} at the head office
            """)

    package static let rollbackTargetIncomplete = ProblemCode(
        "rollback_target_incomplete", .warning,
        summary: "a rollback would need the link",
        text: "rollout {subject}: revision {revision}, to which a rollback returns, is incomplete: {reason}",
        remedy: "fix that cause; the node tries again within an hour")

    package static let rolloutRunFailed = ProblemCode(
        "rollout_run_failed", .error,
        summary: "the program of a rollout's active revision has failed",
        text: "rollout {subject}: the active revision {revision} has failed: {reason}",
        remedy: """
            see the program's output on the site's page at the head office, and release a revision that \
            works; to start the program again, run edgenode rollout run {subject:shell} --retry
            """)

    package static let runnerStopped = ProblemCode(
        "runner_stopped", .warning,
        summary: "a rollout's runner has stopped",
        text: "rollout {subject}: the runner has stopped, or its program has run for over six hours",
        remedy: """
            on that machine, run systemctl restart edgenode-run@{subject:shell}; if it no longer needs a runner, \
            run edgenode rollout run {subject:shell} --retire
            """)

    package static let rolloutNotRun = ProblemCode(
        "rollout_not_run", .error,
        summary: "the active revision of a rollout does not run, because its runner has stopped",
        text: "rollout {subject}: the runner has stopped, so the active revision has not run",
        remedy: """
            on that machine, run systemctl restart edgenode-run@{subject:shell}; if it no longer needs a runner, \
            run edgenode rollout run {subject:shell} --retire
            """)

    package static let rolloutPostponed = ProblemCode(
        "rollout_postponed", .error,
        summary: "a rollout's program keeps postponing",
        text: "rollout {subject}: the program has been postponing for more than three days",
        remedy: """
            remove the cause, which journalctl -u edgenode-run@{subject:shell} shows on that machine; the runner \
            tries again by itself
            """)

    package static let rolloutSettingsFailed = ProblemCode(
        "rollout_settings_failed", .critical,
        summary: "a rollout's settings cannot be applied",
        text: "failed to apply the settings of a rollout; retrying in a minute: {reason}",
        remedy: "if this lasts, create the rollout again with other --settings at the head office")

    package static let timeZoneUnknown = ProblemCode(
        "time_zone_unknown", .error,
        summary: "the site's time zone is unknown, so windows stay closed",
        text: "windows stay closed, because this machine does not know the time zone {subject}",
        remedy: "install tzdata")

    package static let deltasLackSpace = ProblemCode(
        "deltas_lack_space", .error,
        summary: "a disk has no room for deltas",
        text: "rollout {subject} gets whole layers instead of deltas (no_space)",
        remedy: """
            the disk of this node or of its parent has no room for temporary files; enlarge it, or delete \
            or unpin content there
            """)

    package static let deltasLackMemory = ProblemCode(
        "deltas_lack_memory", .error,
        summary: "a node has too little memory for deltas",
        text: "rollout {subject} gets whole layers instead of deltas (no_memory)",
        remedy: """
            this node or its parent has too little free memory for the deltas; raise its memory limit, or \
            add memory
            """)

    package static let deltasLackEncoder = ProblemCode(
        "deltas_lack_encoder", .error,
        summary: "the layers' compression prevents deltas",
        text: "rollout {subject} gets whole layers instead of deltas (unknown_encoder)",
        remedy: "the layers' compression cannot be reproduced; build the images with gzip")

    package static let deltasLackBase = ProblemCode(
        "deltas_lack_base", .error,
        summary: "the parent lacks the base of the deltas",
        text: "rollout {subject} gets whole layers instead of deltas (base_unavailable)",
        remedy: "the parent no longer has the previous release; keep it there until sites have updated")

    package static let deltasQueueFull = ProblemCode(
        "deltas_queue_full", .error,
        summary: "the parent's queue of deltas is full",
        text: "rollout {subject} gets whole layers instead of deltas (busy)",
        remedy: """
            the parent's queue of deltas is full; give this site a login there, or roll out to fewer sites \
            at once
            """,
        siteRemedy: "the parent's queue of deltas is full; roll out to fewer sites at once")

    package static let deltasFailed = ProblemCode(
        "deltas_failed", .error,
        summary: "deltas keep failing",
        text: "rollout {subject} gets whole layers instead of deltas (failed)",
        remedy: "see the logs of this node and of its parent for the cause",
        siteRemedy: "at the head office, see its own log and run edgenode site logs {site:shell}")

    package static let rolloutListCorrupt = ProblemCode(
        "rollout_list_corrupt", .event,
        summary: "a rollout's signed list was corrupt",
        text: "{subject} is corrupt and is ignored: {reason}",
        remedy: """
            a site fetches the list again; at a head office, check edgenode rollout status, and create a \
            missing rollout again
            """,
        siteRemedy: """
            the node fetches the list again; if this happens again, replace the disk; to clear the alarm, \
            run edgenode site alarms {site:shell} --seen at the head office
            """)

    package static let rolloutRecordsCorrupt = ProblemCode(
        "rollout_records_corrupt", .event,
        summary: "the record of the active revisions was corrupt",
        text: "{subject} is corrupt; rollouts are activated again: {reason}",
        remedy: "if this happens again, check the disk",
        siteRemedy: """
            if this happens again, replace the disk; to clear the alarm, run edgenode site alarms \
            {site:shell} --seen at the head office
            """)

    package static let runRecordsCorrupt = ProblemCode(
        "run_records_corrupt", .event,
        summary: "the record of the runners' programs was corrupt",
        text: "{subject} is corrupt; runners start their programs again: {reason}",
        remedy: "if this happens again, check the disk",
        siteRemedy: """
            if this happens again, replace the disk; to clear the alarm, run edgenode site alarms \
            {site:shell} --seen at the head office
            """)
}
