import Deflate
import GoModule
import Vulnerabilities

private let names = ["index/db.json", "index/modules.json", "ID/GO-1.json"]

/// Returns a zip with one uncompressed file for each name.
private func archive(_ files: [[UInt8]]) -> [UInt8] {
    func little(_ values: Int..., width: Int) -> [UInt8] {
        values.flatMap { value in (0..<width).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) } }
    }
    var (body, directory) = ([UInt8](), [UInt8]())
    for (name, file) in zip(names, files) {
        var header = little(20, 0, 0, 0, 0, width: 2)
        header += little(Int(file.withUnsafeBytes { CRC32.update(0, $0) }), file.count, file.count, width: 4)
        header += little(name.utf8.count, 0, width: 2)
        directory += little(0x0201_4b50, width: 4) + little(20, width: 2) + header
        directory += little(0, 0, 0, 0, 0, width: 2) + little(body.count, width: 4) + name.utf8
        body += little(0x0403_4b50, width: 4) + header + name.utf8 + file
    }
    body +=
        directory + little(0x0605_4b50, 0, width: 4) + little(files.count, files.count, width: 2)
        + little(directory.count, body.count, width: 4)
    return body + little(0, width: 2)
}

/// One execution, as libFuzzer calls it. The input is tried as a zip, and its lines as the files of one, because
/// mutations would not pass the zip's checksums.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = Array(UnsafeBufferPointer(start: start, count: count))
    let files = input.split(separator: 10, maxSplits: names.count - 1).map(Array.init)
    for case let database? in [input, archive(files)].map({ try? VulnerabilityDatabase(zip: $0) }) {
        precondition(database.file("index/modules.json.gz") != nil, "an accepted database cannot be served")
        for version in ["v0.0.0-20200101000000-abcdefabcdef", "v1.2.3", "v2.0.0+incompatible"] {
            guard
                let module = try? ModuleIdentity(
                    path: ModulePath("example.com/m"), version: ModuleVersion(version))
            else { preconditionFailure("invalid module") }
            _ = database.vulnerabilities(of: module)
        }
    }
    return 0
}
