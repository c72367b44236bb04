import Support

/// The entry point of the child processes that work on users' files.
package enum UserJobs {
    private static let all: [any UserJob.Type] = [
        HomeListing.self, UserPlanning.self, FileWriting.self, ProcessListing.self,
        SessionCheck.UserProfiles.self,
    ]

    /// Performs the job on standard input. Call it before any thread starts.
    package static func serve(_ name: String) throws {
        guard let job = all.first(where: { $0.name == name }) else {
            throw CommandFailure(.usage, "unknown job; only `edgenode clients` itself runs this command")
        }
        try job.serve()
    }
}
