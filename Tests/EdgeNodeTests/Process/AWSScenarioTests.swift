import Foundation
import Testing

private func isInstalled(_ program: String) -> Bool {
    access(scenarios + "/../../.cache/checkers/bin/" + program, X_OK) == 0
}

@Suite("Backups in a bucket, and logins to Amazon ECR")
struct AWSScenarioTests {
    @Test(
        .enabled(if: isInstalled("minio"), "needs MinIO: run scripts/setup-checkers.sh"),
        arguments: ["Core", "Format", "Failures", "NodeWithBucket"])
    func backups(_ name: String) async throws { try await runScenarios("test_bucket_backup.\(name)") }

    @Test(.enabled(if: isInstalled("weed"), "needs SeaweedFS: run scripts/setup-checkers.sh"))
    func backupsOnSeaweedFS() async throws { try await runScenarios("test_bucket_backup.CoreOnSeaweedFS") }

    @Test func ecr() async throws { try await runScenarios("test_ecr") }
}
