import Testing

@testable import DeltaTransfer

@Suite struct DeltaLimitsTests {
    @Test(arguments: [(4, 128, 1, 1), (4, 256, 1, 1), (4, 768, 3, 1), (16, 1024, 4, 2), (2, 65536, 2, 2)])
    func memoryLimitsTheParallelWork(cores: Int, mebibytes: Int, threads: Int, jobs: Int) {
        let limits = DeltaLimits(cores: cores, memory: Int64(mebibytes) << 20) { _ in true }
        #expect(limits.threads == threads)
        #expect(limits.jobs == jobs)
    }
}
