import Foundation
import Support
import Testing

@Suite final class DiskReserveTests: Sendable {
    private let directory = FileManager.default.temporaryDirectory.path + "/disk-reserve-\(UUID())"
    private var path: String { directory + "/fleet/active.json" }

    init() throws {
        try FileManager.default.createDirectory(
            atPath: directory + "/fleet", withIntermediateDirectories: true)
        DiskReserve.create(in: directory)
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func spares() throws -> [Data] {
        let reserve = "\(directory)/\(DiskReserve.directoryName)"
        return try FileManager.default.contentsOfDirectory(atPath: reserve).compactMap {
            FileManager.default.contents(atPath: "\(reserve)/\($0)")
        }
    }

    @Test func replacedFilesBecomeSpares() throws {
        let reserve = try #require(DiskReserve(for: path))
        let count = try spares().count
        for round in 0..<2 * count {
            let bytes = [UInt8](repeating: UInt8(round), count: 100 + round % 7)
            #expect(reserve.write(bytes, to: path))
            #expect(try StateFile(path).read() == bytes)
        }
        #expect(try spares().count == count - 1)
    }

    @Test func aFileWithAnotherLinkIsNeverOverwritten() throws {
        let reserve = try #require(DiskReserve(for: path))
        #expect(reserve.write([1], to: path))
        try FileManager.default.linkItem(atPath: path, toPath: directory + "/snapshot")
        for _ in 0..<(try 2 * spares().count) { #expect(reserve.write([2], to: path)) }
        #expect(try StateFile(directory + "/snapshot").read() == [1])
    }

    @Test func aNormalWriteErasesUsedSparesAndPreparesForGrowth() throws {
        let reserve = try #require(DiskReserve(for: path))
        let large = [UInt8](repeating: 7, count: 600_000)
        #expect(reserve.write([1], to: path) && reserve.write([2], to: path))
        #expect(!reserve.write(large + large, to: path))
        #expect(try StateFile(path).read() == [2])
        try StateFile(path, usesReserve: true).write(large)
        #expect(try spares().allSatisfy { $0.first == 0 })
        #expect(reserve.write(large + large, to: path))
    }
}
