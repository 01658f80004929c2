// ResourceStore: the whole library for Kubernetes-shaped objects, on an endpoint and in the same process. It links the
// server. A program that only uses endpoints imports `RemoteStore` instead.

@_exported public import EmbeddedStore
@_exported public import RemoteStore
