import BucketStore
import NodeCluster
import Testing

struct BucketSourceNameTests {
    @Test func reportsFindTheMeasurementsOfTheBucket() {
        #expect(SourceCatalog.bucketName == BucketSource.name)
    }
}
