import Foundation

/// Runs a program of the system and gives what it printed.
package func runProgram(_ path: String, _ arguments: [String]) async throws -> (
    status: Int32, output: [UInt8]
) {
    let process = Process()
    process.executableURL = URL(filePath: path)
    process.arguments = arguments
    let pipe = Pipe()
    process.standardOutput = pipe
    process.standardError = FileHandle.nullDevice
    try process.run()
    let output = await withCheckedContinuation { continuation in
        DispatchQueue.global().async {
            continuation.resume(returning: [UInt8](pipe.fileHandleForReading.readDataToEndOfFile()))
        }
    }
    process.waitUntilExit()
    try pipe.fileHandleForReading.close()
    return (process.terminationStatus, output)
}
