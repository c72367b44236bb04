/// The help text that explains how modules and images are told apart.
package enum SelectorHelp {
    package static let text = """
        A name is an image if it has a colon or a digest, has no dot before its first slash (nginx, \
        nginx:1.27, localhost:5000/app), or begins with a configured registry (quay.io/team/app). Any other \
        name is a module. Prefix a name with oci: or go: to set its type explicitly.
        """
}
