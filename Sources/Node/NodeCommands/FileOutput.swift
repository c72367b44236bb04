import Glibc
import HTTPFront
import NIOCore
import NodeConfig
import NodeRuntime
import PullThrough
import Support

/// A command's output file. A regular file is written to a temporary file and renamed, so that it is never
/// incomplete. A device or a named pipe is written directly.
package struct FileOutput: Sendable {
    private enum Kind { case standardOutput, stream, file }

    private let path: String
    private let kind: Kind

    /// - Parameter path: `-` for standard output.
    /// - Throws: `CommandFailure` if the path is a directory.
    package init(_ path: String) throws(CommandFailure) {
        var (status, output) = (stat(), stat())
        guard path != "-", stat(path, &status) == 0 else {
            (self.path, kind) = (path, path == "-" ? .standardOutput : .file)
            return
        }
        // The path is standard output, as with /dev/stdout, which may be a file that other processes also
        // write to.
        if fstat(STDOUT_FILENO, &output) == 0,
            (output.st_dev, output.st_ino) == (status.st_dev, status.st_ino)
        {
            (self.path, kind) = (path, .standardOutput)
            return
        }
        switch status.st_mode & S_IFMT {
        case S_IFDIR: throw CommandFailure(.cannotCreate, "\(path) is a directory; specify a file")
        case S_IFREG:
            // Replace the target of a symbolic link, not the link.
            guard let real = realpath(path, nil) else { throw Self.failure(path) }
            defer { free(real) }
            (self.path, kind) = (String(cString: real), .file)
        default: (self.path, kind) = (path, .stream)
        }
    }

    /// Writes all of `body`.
    /// - Parameters:
    ///   - expected: the required size in bytes, if it is known.
    ///   - progress: called with the number of bytes written so far.
    /// - Throws: `CommandFailure`. A regular file keeps its previous contents, and the temporary file is
    ///   removed.
    package func write(
        _ body: any BodyProducer, expecting expected: Int64?, progress: (Int64) -> Void
    ) async throws {
        switch kind {
        case .standardOutput:
            try await copy(body, to: STDOUT_FILENO, expecting: expected, progress: progress)
        case .stream:
            // Opening a pipe blocks until it has a reader.
            let descriptor = try await FileBytes.onThread { () throws -> Int32 in
                let descriptor = open(path, O_WRONLY | O_CLOEXEC | O_NOCTTY)
                guard descriptor >= 0 else { throw Self.failure(path) }
                return descriptor
            }
            defer { close(descriptor) }
            try await copy(body, to: descriptor, expecting: expected, progress: progress)
        case .file: try await replace(with: body, expecting: expected, progress: progress)
        }
    }

    private func replace(
        with body: any BodyProducer, expecting expected: Int64?, progress: (Int64) -> Void
    ) async throws {
        do {
            let file = try AtomicFile(path, temporarySuffix: ".part", startsUnnamed: true)
            try await copy(body, to: file.descriptor, expecting: expected, progress: progress)
            try await FileBytes.onThread { try file.commit() }
        } catch let failure as AtomicFile.Failure {
            throw CommandFailure(.cannotCreate, "\(failure)")
        }
    }

    private func copy(
        _ body: any BodyProducer, to descriptor: Int32, expecting expected: Int64?, progress: (Int64) -> Void
    ) async throws {
        var written: Int64 = 0
        do {
            while let part = try await body.next() {
                guard case .bytes(let buffer) = part else {
                    preconditionFailure("bundles and inventories are made of bytes")
                }
                try await FileBytes.onThread { try write(buffer, to: descriptor) }
                written += Int64(buffer.readableBytes)
                progress(written)
            }
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            let reason = (error as? NodeClient.Interrupted)?.reason ?? "\(error)"
            throw CommandFailure(
                .inputOutput,
                "the node aborted the transfer after \(ByteSize.rounded(written)): \(reason); see its log")
        }
        if let expected, written != expected {
            throw CommandFailure(
                .inputOutput,
                "the node aborted the transfer after \(written) of \(expected) bytes; see its log")
        }
    }

    /// Writes the whole buffer. Blocks.
    private func write(_ buffer: ByteBuffer, to descriptor: Int32) throws {
        let code = buffer.withUnsafeReadableBytes { writeAll($0, to: descriptor) }
        guard code == 0 else { throw Self.failure(path, code) }
    }

    private static func failure(_ path: String, _ code: Int32 = errno) -> CommandFailure {
        CommandFailure(.cannotCreate, "cannot write \(path): \(ErrorMessage.system(code))")
    }
}
