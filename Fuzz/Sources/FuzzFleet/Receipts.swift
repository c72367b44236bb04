import FleetModel
import Gossip

/// Parses the input as a request that returns a receipt, as a sealed receipt, and as its plaintext.
func checkReceipt(_ input: [UInt8], key: NodeKey) {
    _ = try? ReceiptRequest(parsing: input)
    if let sealed = try? SealedReceipt(parsing: input) {
        precondition((try? SealedReceipt(parsing: sealed.encoded)) == sealed)
        let request = try? ReceiptRequest(parsing: ReceiptRequest.body(returning: input, key: key))
        precondition(request?.receipt == input)
    }
    guard let receipt = try? SiteReceipt(parsing: input) else { return }
    precondition((try? SiteReceipt(parsing: receipt.encoded)) == receipt)
    let empty = InventoryIndex()
    let review = ReceiptReview(receipt, from: "\(key.id)", in: empty, now: 1)
    var records = review.records
    records.merge((try? empty.holding(review.changes, now: 1)) ?? Inventory())
    let held = InventoryMerge(records, into: empty).index
    for (id, change) in held.waitingChanges { _ = held.status(of: change, id: id) }
    _ = InventoryMerge(held.applying(review.changes), into: held).index.receipt(ofSite: receipt.site)
}
