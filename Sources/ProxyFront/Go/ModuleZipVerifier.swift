import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support

/// Verifies a module zip while it downloads: computes its h1 entry by entry and queries the checksum database
/// concurrently.
final class ModuleZipVerifier: BodyVerifier {
    private let check: SumCheck
    private let resource: GoResource
    private let module: ModuleIdentity
    private let pending: SumCheck.Pending
    private let reading: ModuleZipReader

    init(_ check: SumCheck, _ resource: GoResource, _ module: ModuleIdentity) {
        self.check = check
        self.resource = resource
        self.module = module
        pending = check.begin(module)
        reading = ModuleZipReader(module, budget: .zipTables)
    }

    func observe(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {
        try reading.observe(bytes, at: offset)
    }

    func conclude(size: Int64, source: Origin, file: FileSlice?) async throws -> VerificationResult {
        let report: ModuleZipReport
        do {
            report = try await reading.report(file)
        } catch let lack as ModuleZipReader.NeedsFile {
            throw FetchFailure.mismatch(
                "cannot verify \(resource.name) from \(source) while the store is out of space: \(lack.reason)"
            )
        } catch let refusal as InvalidZip {
            throw unreadable(refusal, source: source)
        }
        let verification = try await check.judge(
            pending, resource, module, found: report.h1, origin: source)
        return VerificationResult(verification, h1: report.h1.description, isHostile: report.isHostile)
    }

    private func unreadable(_ refusal: InvalidZip, source: Origin) -> FetchFailure {
        check.metrics.mismatches.add()
        check.logger.error("\(resource.name) from \(source) is not a valid module zip: \(refusal)")
        return .mismatch("bad gateway: \(resource.name) from \(source) is not a valid module zip: \(refusal)")
    }
}
