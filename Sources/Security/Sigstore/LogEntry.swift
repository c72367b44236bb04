import Certificates
import GoModule
import Support

import struct FoundationEssentials.Data

/// An entry of the Rekor transparency log, with the log's promise or proof that it has it.
struct LogEntry: Decodable {
    private struct Promise: Decodable { var signedEntryTimestamp: Data }
    private struct Proof: Decodable {
        struct Checkpoint: Decodable { var envelope: String }
        var logIndex: Count?, treeSize: Count, rootHash: Data, hashes: [Data]?, checkpoint: Checkpoint?
    }

    private var logIndex: Count?
    private var logId: LogID
    private var integratedTime: Count?
    private var inclusionPromise: Promise?
    private var inclusionProof: Proof?
    private var canonicalizedBody: Data

    /// Reads the form that cosign 2 puts in an annotation.
    init(annotation: String) throws {
        struct Document: Decodable {
            struct Payload: Decodable {
                var body: Data, integratedTime: Count, logIndex: Count, logID: String
            }
            enum CodingKeys: String, CodingKey {
                case signature = "SignedEntryTimestamp"
                case payload = "Payload"
            }
            var signature: Data, payload: Payload
        }
        let document: Document = try decode(annotation.utf8, as: "log entry")
        (logIndex, integratedTime, canonicalizedBody) = (
            document.payload.logIndex, document.payload.integratedTime, document.payload.body
        )
        (logId, inclusionPromise) = (
            LogID(keyId: Data(Hex.decode(document.payload.logID) ?? [])),
            Promise(signedEntryTimestamp: document.signature)
        )
    }

    /// - Returns: the log, and the time of the entry if the log has signed that.
    func verify(_ signature: Signature, by certificate: Certificate, root: TrustedRoot) throws -> (
        log: TrustedRoot.Log, time: Int?
    ) {
        guard let log = root.logs.first(where: { $0.id.elementsEqual(logId.keyId) }) else {
            throw SignatureError("its transparency log is not in the trusted root")
        }
        guard (try decode(canonicalizedBody, as: "log entry") as LogBody).records(signature, by: certificate)
        else {
            throw SignatureError("its log entry is about another signature")
        }
        if let inclusionProof {
            try verify(inclusionProof, log)
        } else if signature.needsProof || inclusionPromise == nil {
            throw SignatureError("its log entry has no inclusion proof")
        }
        guard let inclusionPromise, let time = integratedTime?.value else { return (log, nil) }
        let promised = """
            {"body":"\(Base64.encode(canonicalizedBody))","integratedTime":\(time),"logID":"\(Hex.encode(log.id))","logIndex":\(logIndex?.value ?? 0)}
            """
        guard log.key.hasSigned(Array(promised.utf8), Array(inclusionPromise.signedEntryTimestamp)) else {
            throw SignatureError("the log has not signed its entry")
        }
        return (log, time)
    }

    /// RFC 9162, section 2.1.3.2.
    private func verify(_ proof: Proof, _ log: TrustedRoot.Log) throws {
        let invalid = SignatureError("the inclusion proof of its log entry is invalid")
        var (index, last, hash) = (
            proof.logIndex?.value ?? 0, proof.treeSize.value - 1, TreeHash.leaf(canonicalizedBody)
        )
        guard index <= last else { throw invalid }
        for bytes in proof.hashes ?? [] {
            guard last > 0, let sibling = TreeHash(bytes) else { throw invalid }
            if index & 1 == 1 || index == last {
                hash = .node(sibling, hash)
                while index & 1 == 0, index != 0 { (index, last) = (index >> 1, last >> 1) }
            } else {
                hash = .node(hash, sibling)
            }
            (index, last) = (index >> 1, last >> 1)
        }
        guard last == 0, hash.bytes.elementsEqual(proof.rootHash) else { throw invalid }

        // A checkpoint has its origin, size and root hash, an empty line, and then signatures.
        guard let checkpoint = proof.checkpoint else {
            throw SignatureError("its log entry has no checkpoint")
        }
        let lines = checkpoint.envelope.split(separator: "\n", omittingEmptySubsequences: false)
        guard let end = lines.firstIndex(of: ""), end >= 3, lines[1] == "\(proof.treeSize.value)",
            lines[2] == "\(hash)"
        else {
            throw SignatureError("the checkpoint of its log entry is for another tree")
        }
        let note = Array(lines[..<end].map { $0 + "\n" }.joined().utf8)
        let isSigned = lines[end...].prefix(100).contains { line in
            let words = line.split(separator: " ")
            guard words.count == 3, let bytes = Base64.decode(words[2]), bytes.starts(with: log.id.prefix(4))
            else { return false }
            return log.key.hasSigned(note, Array(bytes.dropFirst(4)))
        }
        guard isSigned else { throw SignatureError("the log has not signed the checkpoint") }
    }
}
