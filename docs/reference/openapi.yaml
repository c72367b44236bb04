openapi: "3.1.0"

info:
  title: edgenode admin and fleet API
  version: "1"
  description: >-
    Manage a node, and the sites and rollouts of a head office. [HTTP](http.md) lists the node's other paths.


    Credentials require TLS, except from the node's own machine. Each operation names the [role](../access.md#roles) that
    it requires, and responses are [filtered for the caller](http.md#who-sees-what). Changes to sites, rollouts and pins
    are refused if the request has an `Origin` header, so that web pages cannot make them.


    Errors are plain text that states the cause. A field without a value is absent, not null. Later releases may add
    fields, so ignore unknown ones.

servers: [{url: "https://{node}", variables: {node: {default: "hq.corp.example:4890", description: The node's host and port.}}}]

security: [{token: []}, {password: []}]

tags:
  - {name: Fleet, description: The sites of a head office.}
  - {name: Rollouts, description: "Images, modules and settings that a head office sends to its sites."}
  - {name: Node, description: The state of one node.}
  - {name: Content, description: The images and modules on one node.}
  - name: Login
    description: Single sign-on. This path exists only if an [OIDC provider](../access.md#providers) is configured.
  - name: Control
    description: >-
      The calls that `edgenode` commands make to the node on their machine. Prefer the commands in scripts. The calls
      are served only on the Unix socket `control.sock` in the data directory, and on a separate loopback port. The file
      `run.json` beside the socket has the port's URL in `control` and the bearer token in `token`. Prefer the socket,
      because another user can take the port after a crash. A JSON request may have 16 MiB.


      The schema of an `application/jsonl` response applies to each line. A call with progress lines can fail after
      status 200, and is cancelled if the caller disconnects.


      The backup calls are binary, with the [blocks and digests](../../Sources/Gossip/wire-formats.md#values) of the wire
      format. A *message* is its length (8 bytes, big-endian) followed by its bytes. A *lease* is a stream of zero
      bytes, and protects blobs from removal until the caller disconnects.

paths:
  /api/v1/fleet:
    get:
      operationId: getFleet
      tags: [Fleet]
      summary: Get the state of all sites and rollouts
      description: Open to the callers that `access.status` admits.
      security: [{}, {token: []}, {password: []}]
      responses:
        "200":
          description: The fleet.
          content: {application/json: {schema: {$ref: "#/components/schemas/Fleet"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: forgetSite
      tags: [Fleet]
      summary: Forget the reports of a site
      description: Requires the role `admin`. An enrolled site stays in the site list.
      parameters: [{name: site, in: query, required: true, description: The name of a site or a node., schema: {type: string}}]
      responses:
        "200":
          description: The reports were removed.
          content:
            application/json:
              schema:
                type: object
                required: [nodes]
                properties:
                  nodes: {type: integer, description: The number of forgotten nodes.}
        "400":
          description: No site or node of that name has reported.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/fleet/machines:
    get:
      operationId: listMachines
      tags: [Fleet]
      summary: List the machines of a site, or the client nodes of this node's cluster
      description: Open to the callers that `access.status` admits.
      security: [{}, {token: []}, {password: []}]
      parameters:
        - name: site
          in: query
          description: The name of a site. Without it, the node asks up to 64 members for their client nodes.
          schema: {type: string}
      responses:
        "200":
          description: The machines.
          content: {application/json: {schema: {$ref: "#/components/schemas/MachineList"}}}
        "400":
          description: This node knows no such site.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/fleet/recovery:
    post:
      operationId: changeRecovery
      tags: [Fleet]
      summary: Open or close recovery, or decide on returned changes
      description: Requires the role `admin`. Opening and closing affect only this head office node.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [action]
              properties:
                action: {type: string, enum: [open, close, approve, reject], description: What to do.}
                ids: {type: array, items: {type: string}, description: "For `approve` and `reject`: 1 to 64 changes. Decided ones are skipped."}
      responses:
        "200":
          description: The request has taken effect.
          content:
            application/json:
              schema:
                type: object
                required: [decided, notes]
                properties:
                  seconds_left: {type: integer, description: How long recovery stays open. Absent if it is closed.}
                  decided: {type: array, items: {$ref: "#/components/schemas/ReturnedChange"}, description: The changes that were approved or rejected.}
                  notes: {type: array, items: {type: string}, description: Messages for the operator.}
        "400":
          description: The request is invalid, or an ID is unknown.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/fleet/ready:
    get:
      operationId: getReadiness
      tags: [Rollouts]
      summary: Ask a site's node whether the revision with some images is complete
      description: Open to the callers that `access.status` admits and that may pull the images. See [Waiting at a site](../rollouts.md#make-a-deployment-wait-for-its-rollout).
      security: [{}, {token: []}, {password: []}]
      parameters:
        - {name: rollout, in: query, required: true, description: The rollout's name., schema: {type: string}}
        - {name: image, in: query, required: true, description: An image with its tag or digest. May be repeated., schema: {type: string}}
        - {name: all-nodes, in: query, description: Includes the site's other nodes that are online., schema: {type: boolean}}
        - {name: private, in: query, description: "With `false`, no private image matches.", schema: {type: boolean}}
      responses:
        "200":
          description: The answer, as `edgenode rollout wait --image --json` prints it.
          content:
            application/json:
              schema:
                type: object
                required: [state, message]
                properties:
                  state:
                    type: string
                    enum: [complete, superseded, waiting, unknown, failed, not_enrolled]
                    description: With `complete` and `superseded`, the images are stored at the site.
                  revision: {type: integer, description: The matching revision. Absent if it is unknown or superseded.}
                  message: {type: string, description: "The progress, or the cause of a failure."}
        "400":
          description: A parameter is missing or invalid.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/sites/settings:
    get:
      operationId: getSiteSettings
      tags: [Fleet]
      summary: Get the settings of a site, of a label or of all sites
      description: Requires the role `operator`. Exactly one parameter selects the settings.
      parameters:
        - {name: site, in: query, description: A site's name., schema: {type: string}}
        - {name: label, in: query, description: A label such as `region=north`., schema: {type: string}}
        - {name: all, in: query, description: Selects the settings of all sites., schema: {type: boolean}}
      responses:
        "200":
          description: The settings, as `edgenode site config --json` prints them.
          content: {application/json: {schema: {$ref: "#/components/schemas/SettingsListing"}}}
        "400":
          description: The selection is invalid.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503":
          description: The site list is unavailable.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: changeSiteSettings
      tags: [Fleet]
      summary: Change the settings of a site, of a label or of all sites
      description: Requires the role `admin`.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/SettingsChange"}}}
      responses:
        "200":
          description: The new settings, and the difference.
          content: {application/json: {schema: {$ref: "#/components/schemas/SettingsListing"}}}
        "400":
          description: The change is invalid, by itself or for an affected site.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503":
          description: The site list is unavailable.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/sites:
    get:
      operationId: listSites
      tags: [Fleet]
      summary: List the sites
      description: Requires the role `operator`.
      parameters: [{name: site, in: query, description: Selects one site., schema: {type: string}}]
      responses:
        "200":
          description: The site list, as `edgenode site list --json` prints it.
          content: {application/json: {schema: {$ref: "#/components/schemas/Inventory"}}}
        "400":
          description: The site does not exist.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503":
          description: The site list is unavailable.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: changeSite
      tags: [Fleet]
      summary: Add, change or remove a site or a token
      description: Requires the role `admin`.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/SiteChange"}}}
      responses:
        "200":
          description: The affected sites, and the new token if there is one.
          content: {application/json: {schema: {$ref: "#/components/schemas/Inventory"}}}
        "400":
          description: The change is invalid.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503":
          description: The site list cannot be changed now.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/sites/diagnostics:
    post:
      operationId: diagnoseSite
      tags: [Fleet]
      summary: Run the checks of a site's nodes, or read their logs
      description: Requires the role `operator`. The texts come from the site, so escape them before you show them.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/DiagnosticQuery"}}}
      responses:
        "200":
          description: The result of each node, also of those that did not answer.
          content: {application/json: {schema: {$ref: "#/components/schemas/SiteDiagnosis"}}}
        "400":
          description: The query is invalid, or the site or the node does not exist.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422":
          description: No node has joined the site, or the site list is unavailable.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/rollouts/{name}:
    get:
      operationId: getRollout
      tags: [Rollouts]
      summary: Get the history of a rollout
      description: Requires the role `deployer`, or a login that may pull everything.
      parameters: [{$ref: "#/components/parameters/Rollout"}]
      responses:
        "200":
          description: The history.
          content: {application/json: {schema: {$ref: "#/components/schemas/RolloutHistory"}}}
        "400":
          description: The rollout does not exist.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createRevision
      tags: [Rollouts]
      summary: Create a rollout or a new revision
      description: >-
        Requires the role `deployer`. A deployer may name only content that it may pull. A rollout with settings
        requires `admin`.
      parameters: [{$ref: "#/components/parameters/Rollout"}, {$ref: "#/components/parameters/IfRevision"}, {$ref: "#/components/parameters/Strict"}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/RolloutDraft"}}}
      responses:
        "200":
          description: The newest revision.
          content: {application/json: {schema: {$ref: "#/components/schemas/RolloutChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422": {$ref: "#/components/responses/RolloutRefused"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: removeRollout
      tags: [Rollouts]
      summary: Remove a rollout
      description: Requires the role `admin`.
      parameters: [{$ref: "#/components/parameters/Rollout"}]
      responses:
        "200":
          description: The rollout was removed.
          content: {application/json: {schema: {$ref: "#/components/schemas/RolloutChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422": {$ref: "#/components/responses/RolloutRefused"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/rollouts/{name}/plan:
    post:
      operationId: planRevision
      tags: [Rollouts]
      summary: Preview a new revision
      description: A dry run of `createRevision`, which requires the same role.
      parameters: [{$ref: "#/components/parameters/Rollout"}, {$ref: "#/components/parameters/IfRevision"}, {$ref: "#/components/parameters/Strict"}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/RolloutDraft"}}}
      responses:
        "200":
          description: The revision that would be created, with an estimate of its transfer.
          content: {application/json: {schema: {$ref: "#/components/schemas/RolloutChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422": {$ref: "#/components/responses/RolloutRefused"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/rollouts/{name}/promote:
    post:
      operationId: promoteRevision
      tags: [Rollouts]
      summary: Release the newest revision without waiting for its canaries
      description: Requires the role `deployer`.
      parameters: [{$ref: "#/components/parameters/Rollout"}, {$ref: "#/components/parameters/IfRevision"}]
      responses:
        "200":
          description: The promoted revision.
          content: {application/json: {schema: {$ref: "#/components/schemas/RolloutChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422": {$ref: "#/components/responses/RolloutRefused"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/rollouts/{name}/retry:
    post:
      operationId: retryRuns
      tags: [Rollouts]
      summary: Start the runners' program again wherever it has failed
      description: Requires the role `deployer`. It creates no revision, and the programs wait for their window.
      parameters: [{$ref: "#/components/parameters/Rollout"}, {$ref: "#/components/parameters/IfRevision"}]
      responses:
        "200":
          description: The newest revision.
          content: {application/json: {schema: {$ref: "#/components/schemas/RolloutChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422": {$ref: "#/components/responses/RolloutRefused"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/rollouts/{name}/rollback:
    post:
      operationId: rollBack
      tags: [Rollouts]
      summary: Return to an earlier revision
      description: >-
        At the head office, this creates a revision with the earlier content and requires the role `deployer`. At a
        site, it switches only that node and requires `admin`.
      parameters:
        - {$ref: "#/components/parameters/Rollout"}
        - {$ref: "#/components/parameters/IfRevision"}
        - name: revision
          in: query
          description: The revision to return to. The default is the previous one.
          schema: {type: integer}
      responses:
        "200":
          description: The revision that now applies.
          content: {application/json: {schema: {$ref: "#/components/schemas/RolloutChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422": {$ref: "#/components/responses/RolloutRefused"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/status:
    get:
      operationId: getStatus
      tags: [Node]
      summary: Get the node's status
      description: Open to the callers that `access.status` admits.
      security: [{}, {token: []}, {password: []}]
      responses:
        "200":
          description: The status.
          content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/peers:
    get:
      operationId: listPeers
      tags: [Node]
      summary: List the cluster members
      description: Requires the role `operator`.
      responses:
        "200":
          description: The cluster.
          content: {application/json: {schema: {$ref: "#/components/schemas/Peers"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/alarms:
    delete:
      operationId: clearAlarms
      tags: [Node]
      summary: Clear alarms
      description: Requires the role `operator`. The status lists the alarms.
      parameters:
        - name: until
          in: query
          required: true
          description: Clears the alarms raised up to this time, such as `2030-01-31T12:00:00.000Z`.
          schema: {type: string}
      responses:
        "303": {description: The alarms were cleared. `Location` is the status page.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: clearAlarmsFromPage
      tags: [Node]
      summary: Clear alarms from the status page
      description: The same as `clearAlarms`, for HTML forms.
      parameters:
        - name: until
          in: query
          required: true
          description: Clears the alarms raised up to this time, such as `2030-01-31T12:00:00.000Z`.
          schema: {type: string}
      responses:
        "303": {description: The alarms were cleared. `Location` is the status page.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /metrics:
    get:
      operationId: getMetrics
      tags: [Node]
      summary: Get Prometheus metrics
      description: Open to the callers that `access.status` admits. The path does not exist if `metrics.enabled` is false.
      security: [{}, {token: []}, {password: []}]
      responses:
        "200":
          description: The [metrics](metrics.md).
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /healthz:
    get:
      operationId: checkLiveness
      tags: [Node]
      summary: Check that the process responds
      security: []
      responses:
        "200":
          description: The process responds.
          content: {text/plain: {schema: {type: string}}}
          headers:
            Edgenode-Node: {description: The first characters of the node's public key., schema: {type: string}}
            Edgenode-Time: {description: The node's clock in milliseconds since 1970., schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}

  /readyz:
    get:
      operationId: checkReadiness
      tags: [Node]
      summary: Check that the node can serve clients
      security: []
      responses:
        "200":
          description: >-
            The node is ready. If it cannot store new content, or is running without its cluster, the lines after
            `ready` say why.
          content: {text/plain: {schema: {type: string}}}
        "503":
          description: The reason why the node is not ready.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/contents:
    get:
      operationId: listContent
      tags: [Content]
      summary: List images and module versions
      description: >-
        Open to the callers that `access.status` admits. They see only the names that they may pull. The filters are
        those of `edgenode ls`.
      security: [{}, {token: []}, {password: []}]
      parameters:
        - name: name
          in: query
          description: Substrings of names, or patterns for whole names. At least one must match.
          schema: {type: array, items: {type: string}}
        - {name: kind, in: query, description: Selects one kind of content., schema: {type: string, enum: [image, module]}}
        - {name: pinned, in: query, description: Selects pinned content., schema: {type: boolean}}
        - name: unused_seconds
          in: query
          description: The minimum time since the last use.
          schema: {type: integer, minimum: 0}
        - name: all
          in: query
          description: Includes the tags of attachments, and module versions of which only `go.mod` is cached.
          schema: {type: boolean}
        - name: order
          in: query
          description: A list that is sorted by size or by last use has at most 10,000 entries.
          schema: {type: string, enum: [name, size, used], default: name}
        - {name: limit, in: query, description: The maximum number of entries., schema: {type: integer, minimum: 0}}
      responses:
        "200":
          description: The content on the node.
          content:
            application/json:
              schema:
                type: object
                required: [contents]
                properties:
                  contents: {type: array, items: {$ref: "#/components/schemas/ContentItem"}, description: The matching content.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: removeContent
      tags: [Content]
      summary: Remove an image or a module
      description: >-
        Requires the role `operator`, and is refused if the access rules deny the content to the caller. Hosted images
        also require the registry's `delete` permission.
      parameters:
        - name: name
          in: query
          required: true
          description: An image or module, such as `nginx:1.27`.
          schema: {type: string}
        - {name: dry_run, in: query, description: Reports the result without removing anything., schema: {type: boolean}}
        - name: confirm
          in: query
          description: Confirms the deletion of hosted images and queued pushes, which otherwise gets 403.
          schema: {type: boolean}
        - name: forget_checksum
          in: query
          description: Also removes a module's [pinned checksum](../go-modules.md#verification).
          schema: {type: boolean}
      responses:
        "200":
          description: What was removed, and what was kept because other content needs it.
          content: {application/json: {schema: {$ref: "#/components/schemas/Removal"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404":
          description: The content is not on the node.
          content: {text/plain: {schema: {type: string}}}
        "409":
          description: The content is pinned, and nothing was removed.
          content: {application/json: {schema: {$ref: "#/components/schemas/Removal"}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/contents/site:
    get:
      operationId: listSiteContent
      tags: [Content]
      summary: List the site's images and modules with their offline states
      description: >-
        Open to the callers that `access.status` admits. They see only the names that they may pull. The filters are
        those of `edgenode ls --site`.
      security: [{}, {token: []}, {password: []}]
      parameters:
        - name: name
          in: query
          description: Substrings of names, or patterns for whole names. At least one must match.
          schema: {type: array, items: {type: string}}
        - {name: kind, in: query, description: Selects one kind of content., schema: {type: string, enum: [image, module]}}
        - {name: unused_seconds, in: query, description: The minimum time since the last use., schema: {type: integer, minimum: 0}}
        - {name: order, in: query, description: The order of the list., schema: {type: string, enum: [name, used], default: name}}
        - {name: limit, in: query, description: The maximum number of entries., schema: {type: integer, minimum: 0}}
      responses:
        "200":
          description: The content of the site's live nodes.
          content:
            application/json:
              schema:
                type: object
                required: [contents, unknown, down]
                properties:
                  contents: {type: array, items: {$ref: "#/components/schemas/OfflineItem"}, description: The matching content.}
                  unknown: {type: array, items: {$ref: "#/components/schemas/UncountedNode"}, description: The live nodes whose content is not listed.}
                  down: {type: array, items: {type: string}, description: The dead members of the zone.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: checkSiteContent
      tags: [Content]
      summary: Check whether the site can serve images and modules offline
      description: >-
        Open to the callers that `access.status` admits. It fetches and changes nothing. Content that the caller may not
        pull is reported like content that the site does not have.
      security: [{}, {token: []}, {password: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [items]
              properties:
                items:
                  type: array
                  description: At most 256 images and module versions.
                  items:
                    type: object
                    required: [kind, name]
                    properties:
                      kind: {type: string, enum: [image, module, go_mod], description: "`go_mod` asks only for a version's go.mod."}
                      name: {type: string, description: "An image, or `module@version`."}
                      platforms: {type: array, items: {type: string}, description: "The platforms that an image is needed for. Without any, those that were pulled."}
                      content: {type: boolean, description: Asks for the text of a go.mod.}
      responses:
        "200":
          description: The states.
          content:
            application/json:
              schema:
                type: object
                required: [contents, files]
                properties:
                  contents: {type: array, items: {$ref: "#/components/schemas/OfflineItem"}, description: The states in the order of the request.}
                  files: {type: object, additionalProperties: {type: string}, description: "The requested go.mod files that the site has, by `module@version`."}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/contents/why:
    get:
      operationId: explainContent
      tags: [Content]
      summary: Explain the state of an image or a module
      description: Open to users and tokens that may pull the content.
      parameters:
        - name: name
          in: query
          required: true
          description: An image or module, such as `nginx:1.27`.
          schema: {type: string}
      responses:
        "200":
          description: The explanation that `edgenode why` prints.
          content: {application/json: {schema: {$ref: "#/components/schemas/ContentExplanation"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/pins:
    get:
      operationId: listPins
      tags: [Content]
      summary: List pins
      description: Requires the role `operator`.
      responses:
        "200":
          description: The pins of the content that the caller may see.
          content: {application/json: {schema: {$ref: "#/components/schemas/Pins"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: addPin
      tags: [Content]
      summary: Add a pin
      description: Requires the role `operator`.
      parameters:
        - name: pattern
          in: query
          required: true
          description: >-
            A reference name, in which `*` is a wildcard, such as `oci/docker.io/library/nginx:1.27`. It has 1 to 1,024
            bytes.
          schema: {type: string}
      responses:
        "200":
          description: The result.
          content: {application/json: {schema: {$ref: "#/components/schemas/PinChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: removePin
      tags: [Content]
      summary: Remove a pin
      description: Requires the role `operator`.
      parameters:
        - name: pattern
          in: query
          required: true
          description: >-
            A reference name, in which `*` is a wildcard, such as `oci/docker.io/library/nginx:1.27`. It has 1 to 1,024
            bytes.
          schema: {type: string}
      responses:
        "200":
          description: The result.
          content: {application/json: {schema: {$ref: "#/components/schemas/PinChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422":
          description: No operator has made the pin. The text names its owners and how to release it.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/scan:
    get:
      operationId: scanModules
      tags: [Content]
      summary: List vulnerable and outdated modules
      description: Open to the callers that `access.status` admits.
      security: [{}, {token: []}, {password: []}]
      responses:
        "200":
          description: The report of `edgenode scan`.
          content: {application/json: {schema: {$ref: "#/components/schemas/ScanReport"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/login:
    get:
      operationId: listProviders
      tags: [Login]
      summary: List the providers at which people sign in
      security: []
      responses:
        "200":
          description: The providers that have a `client_id`.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/LoginProvider"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: logIn
      tags: [Login]
      summary: Exchange an ID token for a login token
      description: The bearer token is the provider's ID token.
      security: [{token: []}]
      requestBody:
        required: false
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                access_token:
                  type: string
                  description: The provider's access token, with which the node asks UserInfo for missing claims.
      responses:
        "200":
          description: The login.
          content: {application/json: {schema: {$ref: "#/components/schemas/Login"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503":
          description: The provider's keys are unavailable.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: revokeLogins
      tags: [Login]
      summary: Revoke a login, or all logins of a user
      description: >-
        Without `user`, this revokes the login token that is sent as the bearer token. With `user`, it requires the role
        `admin`.
      parameters: [{name: user, in: query, description: "`PROVIDER/NAME`", schema: {type: string}}]
      responses:
        "200":
          description: The logins were revoked.
          content: {text/plain: {schema: {type: string}}}
        "400":
          description: The provider is unknown, or another node issued the token.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422":
          description: No known login matches. The revocation is recorded all the same.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/reload:
    servers: &control
      - url: http://127.0.0.1:{port}
        variables: {port: {default: "0", description: The port of `control` in `run.json`.}}
    post:
      operationId: controlReload
      tags: [Control]
      summary: Reload the configuration
      security: [{controlToken: []}]
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema: {type: object, required: [reloaded], properties: {reloaded: {$ref: "#/components/schemas/ReloadReport"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/peers:
    servers: *control
    post:
      operationId: controlListPeers
      tags: [Control]
      summary: List the cluster members
      security: [{controlToken: []}]
      responses:
        "200":
          description: The result.
          content: {application/jsonl: {schema: {$ref: "#/components/schemas/Peers"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/trials:
    servers: *control
    post:
      operationId: controlProbePeers
      tags: [Control]
      summary: Probe the connectivity to and from each peer
      description: This takes up to 30 seconds.
      security: [{controlToken: []}]
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                required: [trials]
                properties:
                  trials: {type: array, items: {$ref: "#/components/schemas/Connectivity"}, description: One entry for each peer.}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/runner:
    servers: *control
    post:
      operationId: controlRunner
      tags: [Control]
      summary: Serve a runner of `edgenode rollout run`
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name, action]
              properties:
                name: {type: string, description: The rollout's name.}
                action:
                  type: string
                  enum: [poll, report, retry, retire]
                  description: "`poll` registers the runner, `report` records a status, and `retry` discards the result."
                id: {type: integer, description: "For `report`, the ID of the revision."}
                status: {type: object, description: "For `report`, a `RunStatus`, with `exitStatus` instead of `exit_status`."}
                isIdle: {type: boolean, description: "For `poll`, true if the caller has the runner's lock and no program is running."}
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                required: [runner]
                properties:
                  runner:
                    type: object
                    description: The reply.
                    required: [changed]
                    properties:
                      changed: {type: boolean, description: Whether the node has saved a change.}
                      window: {type: string, description: "After `retry`, the window for which the program waits."}
                      isOwn: {type: boolean, description: "After `retry`, true if nothing was changed because this node has created the rollout."}
                      due:
                        type: object
                        description: The active revision, if the program has to run for it.
                        required: [id, number, images]
                        properties:
                          id: {type: integer, description: The revision's ID.}
                          number: {type: integer, description: The revision's number.}
                          images: {type: array, items: {type: object}, description: The images as in the signed list.}
                          content: {type: string, description: A hash of the images and modules.}
                          window: {type: string, description: The hours in which the program may start.}
                          retry: {type: integer, description: The serial of the head office's last retry.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/revocations:
    servers: *control
    post:
      operationId: controlApplyRevocations
      tags: [Control]
      summary: Apply the cluster's revocation list from the data directory
      security: [{controlToken: []}]
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                required: [changed]
                properties:
                  changed: {type: boolean, description: False if the node is not in a cluster.}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/rotate:
    servers: *control
    post:
      operationId: controlRotateKeys
      tags: [Control]
      summary: Rotate the cluster's keys
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                force: {type: boolean, description: Proceeds even if running members do not respond or do not support rotation.}
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                required: [notes]
                properties:
                  notes: {type: array, items: {type: string}, description: Notes for the operator.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/client-token:
    servers: *control
    post:
      operationId: controlCreateClientToken
      tags: [Control]
      summary: Create a token for the cluster's client nodes
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [validSeconds, addresses]
              properties:
                validSeconds: {type: integer, description: The lifetime of the token. The maximum is 730 days.}
                addresses:
                  type: array
                  items: {type: string}
                  description: Up to 8 `host:port` for the token, or none for those of the zone's members.
      responses:
        "200":
          description: The token.
          content:
            application/jsonl:
              schema:
                type: object
                required: [token, id, expires, addresses]
                properties:
                  token: {type: string, description: The text of the token. It cannot be shown again.}
                  id: {type: string, description: The ID by which the token is revoked.}
                  expires: {type: integer, description: "The expiry, in seconds since 1970."}
                  addresses: {type: array, items: {type: string}, description: The addresses in the token.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/client-nodes:
    servers: *control
    post:
      operationId: controlFindClientNodes
      tags: [Control]
      summary: Find client nodes at this node and at the peers that are up
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [pattern]
              properties:
                pattern: {type: string, description: "A name, or the start of a key."}
      responses:
        "200":
          description: The client nodes that match and are not removed.
          content:
            application/jsonl:
              schema:
                type: object
                required: [nodes]
                properties:
                  nodes:
                    type: array
                    description: Up to 16 from each member.
                    items:
                      type: object
                      required: [key]
                      properties:
                        key: {type: string, description: The public key.}
                        name: {type: string, description: The name in its last report.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/certificate:
    servers: *control
    post:
      operationId: controlCertificate
      tags: [Control]
      summary: Get or apply a member's certificate
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [node]
              properties:
                node: {type: string, description: The member's public key.}
                certificate: {type: string, description: "A certificate to apply, signed by the root key, in Base64."}
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                properties:
                  certificate:
                    type: string
                    description: If the request has no certificate, the latest known one in Base64, or an empty string.
                  changed:
                    type: boolean
                    description: If the request has a certificate, whether it is newer than the known one.
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/pins:
    servers: *control
    post:
      operationId: controlListPins
      tags: [Control]
      summary: List pins
      security: [{controlToken: []}]
      responses:
        "200":
          description: The result.
          content: {application/jsonl: {schema: {$ref: "#/components/schemas/Pins"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/pin:
    servers: *control
    post:
      operationId: controlAddPin
      tags: [Control]
      summary: Add a pin
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [pattern]
              properties:
                pattern:
                  type: string
                  description: >-
                    A reference name, in which `*` is a wildcard, such as `oci/docker.io/library/nginx:1.27`. It has 1
                    to 1,024 bytes.
      responses:
        "200":
          description: The result.
          content: {application/jsonl: {schema: {$ref: "#/components/schemas/PinChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/pin-owner:
    servers: *control
    post:
      operationId: controlSetPinOwner
      tags: [Control]
      summary: Record that warming has made pins
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [patterns, owner]
              properties:
                patterns: {type: array, items: {type: string}, description: Existing pins of an operator. Others are ignored.}
                owner: {type: string, description: "`warm --pin` or `[[warm]] NAME`."}
      responses:
        "200":
          description: The result.
          content: {application/jsonl: {schema: {$ref: "#/components/schemas/PinChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/unpin:
    servers: *control
    post:
      operationId: controlRemovePin
      tags: [Control]
      summary: Remove a pin
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [pattern]
              properties:
                pattern:
                  type: string
                  description: >-
                    A reference name, in which `*` is a wildcard, such as `oci/docker.io/library/nginx:1.27`. It has 1
                    to 1,024 bytes.
      responses:
        "200":
          description: The result.
          content: {application/jsonl: {schema: {$ref: "#/components/schemas/PinChange"}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/lacking:
    servers: *control
    post:
      operationId: controlFindMissing
      tags: [Control]
      summary: Find content that the store lacks
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [contents]
              properties:
                contents:
                  type: array
                  items: {type: string}
                  description: Digests, reference names, or patterns of reference names.
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                required: [lacking]
                properties:
                  lacking: {type: array, items: {type: string}, description: The entries of `contents` that are not stored.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/doctor:
    servers: *control
    post:
      operationId: controlDoctor
      tags: [Control]
      summary: Run the checks of `edgenode doctor` in the node
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [offline]
              properties:
                offline: {type: boolean, description: Whether to skip the upstream checks.}
      responses:
        "200":
          description: The result, which is absent while the node starts or stops.
          content:
            application/jsonl:
              schema:
                type: object
                properties:
                  doctor:
                    type: object
                    required: [findings, proxies]
                    properties:
                      findings: {type: array, items: {$ref: "#/components/schemas/Finding"}}
                      proxies: {type: array, items: {type: string}, description: The origins of the node's outbound proxies.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/upstreams:
    servers: *control
    post:
      operationId: controlUpstreams
      tags: [Control]
      summary: Send one request to each upstream, for the check of the machine's clients
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [sources, timeoutMilliseconds]
              properties:
                sources:
                  type: array
                  items: {type: string}
                  description: Names of registries, and `modules`. If it is empty, the response has `suspects` instead.
                timeoutMilliseconds: {type: integer, minimum: 0, maximum: 65535, description: The node waits for at most 15 s.}
                advice:
                  type: object
                  additionalProperties: {type: string}
                  description: By source, how a client reaches it. If the node does not, it reports `pulls_bypass_node`.
      responses:
        "200":
          description: The results. A source that the node does not serve is left out.
          content:
            application/jsonl:
              schema:
                type: object
                required: [upstreams, suspects]
                properties:
                  upstreams:
                    type: object
                    additionalProperties:
                      type: object
                      required: [state]
                      properties:
                        state: {type: string, enum: [reached, unreachable, unknown, unused]}
                        reason: {type: string}
                        isThroughParent: {type: boolean}
                  suspects:
                    type: array
                    items: {type: string}
                    description: The sources that the machine's clients have repeatedly failed to get since the last such call.
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/index:
    servers: *control
    post:
      operationId: controlCheckIndex
      tags: [Control]
      summary: Check the store's index
      security: [{controlToken: []}]
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                required: [damage]
                properties:
                  damage: {type: array, items: {type: string}, description: The problems found.}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/verify:
    servers: *control
    post:
      operationId: controlVerify
      tags: [Control]
      summary: Verify all content
      security: [{controlToken: []}]
      responses:
        "200":
          description: Any number of progress lines, and then the result or a failure.
          content:
            application/jsonl:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/ProgressLine"}
                  - {type: object, required: [verified], properties: {verified: {$ref: "#/components/schemas/VerifySummary"}}}
                  - {$ref: "#/components/schemas/FailureLine"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/gc:
    servers: *control
    post:
      operationId: controlCollectGarbage
      tags: [Control]
      summary: Run garbage collection
      security: [{controlToken: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                purge: {type: boolean, description: "Also frees deleted hosted content, which then cannot be restored."}
      responses:
        "200":
          description: Any number of progress lines, and then the result or a failure.
          content:
            application/jsonl:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/ProgressLine"}
                  - {type: object, required: [collected], properties: {collected: {$ref: "#/components/schemas/CollectSummary"}}}
                  - {$ref: "#/components/schemas/FailureLine"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/undelete:
    servers: *control
    post:
      operationId: controlUndelete
      tags: [Control]
      summary: Restore deleted hosted content
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/UndeleteRequest"}}}
      responses:
        "200":
          description: Any number of progress lines, and then the result or a failure.
          content:
            application/jsonl:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/ProgressLine"}
                  - {type: object, required: [undeleted], properties: {undeleted: {$ref: "#/components/schemas/UndeleteReport"}}}
                  - {$ref: "#/components/schemas/FailureLine"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/retention:
    servers: *control
    post:
      operationId: controlApplyRetention
      tags: [Control]
      summary: Apply the retention rules
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/RetentionRequest"}}}
      responses:
        "200":
          description: Any number of progress lines, and then the result or a failure.
          content:
            application/jsonl:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/ProgressLine"}
                  - type: object
                    required: [retention]
                    properties:
                      retention: {$ref: "#/components/schemas/RetentionReport"}
                  - {$ref: "#/components/schemas/FailureLine"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/import:
    servers: *control
    post:
      operationId: controlImport
      tags: [Control]
      summary: Import a file or directory
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/ImportRequest"}}}
      responses:
        "200":
          description: Any number of progress lines, and then the result or a failure.
          content:
            application/jsonl:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/ProgressLine"}
                  - {type: object, required: [imported], properties: {imported: {$ref: "#/components/schemas/ImportSummary"}}}
                  - {$ref: "#/components/schemas/FailureLine"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/export-plan:
    servers: *control
    post:
      operationId: controlPlanExport
      tags: [Control]
      summary: Preview a bundle
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/ExportRequest"}}}
      responses:
        "200":
          description: The result.
          content:
            application/jsonl:
              schema:
                type: object
                required: [exportPlan]
                properties:
                  exportPlan: {$ref: "#/components/schemas/ExportSummary"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/export:
    servers: *control
    post:
      operationId: controlExport
      tags: [Control]
      summary: Export a bundle
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/ExportRequest"}}}
      responses:
        "200":
          description: The bundle.
          content: {application/octet-stream: {}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/inventory:
    servers: *control
    post:
      operationId: controlInventory
      tags: [Control]
      summary: List the digests of all stored content
      security: [{controlToken: []}]
      responses:
        "200":
          description: The file that `edgenode inventory` writes.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/backup/contents:
    servers: *control
    post:
      operationId: controlBackupContents
      tags: [Control]
      summary: Get the state to back up
      description: >-
        The state is a block with the JSON of `local`, followed by the `log`, as in a
        [snapshot](../../Sources/Hosted/backup-format.md).
      security: [{controlToken: []}]
      responses:
        "200":
          description: A message with the state, followed by a lease on its blobs.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/backup/read:
    servers: *control
    post:
      operationId: controlBackupRead
      tags: [Control]
      summary: Read a blob
      security: [{controlToken: []}]
      parameters: [{$ref: "#/components/parameters/Digest"}]
      responses:
        "200":
          description: The blob's bytes.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/backup/reserve:
    servers: *control
    post:
      operationId: controlBackupReserve
      tags: [Control]
      summary: Protect blobs from removal during a restore
      description: The body is a sequence of digests.
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/octet-stream: {}}
      responses:
        "200":
          description: An empty message, followed by a lease on the blobs.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/backup/missing:
    servers: *control
    post:
      operationId: controlBackupMissing
      tags: [Control]
      summary: Find the blobs that a restore must write
      description: The body is a sequence of digests.
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/octet-stream: {}}
      responses:
        "200":
          description: A message with the digests of these blobs.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/backup/write:
    servers: *control
    post:
      operationId: controlBackupWrite
      tags: [Control]
      summary: Write a blob
      description: The body is the blob. `Content-Length` is required.
      security: [{controlToken: []}]
      parameters: [{$ref: "#/components/parameters/Digest"}]
      requestBody:
        required: true
        content: {application/octet-stream: {}}
      responses:
        "200":
          description: An empty message.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/backup/merge:
    servers: *control
    post:
      operationId: controlBackupMerge
      tags: [Control]
      summary: Merge a saved state into the node's state
      description: The body is a state, as in `controlBackupContents`.
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/octet-stream: {}}
      responses:
        "200":
          description: A message with the JSON of a `RestoreReport`.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/admin/backup/push:
    servers: *control
    post:
      operationId: controlBackupPush
      tags: [Control]
      summary: Restore the names of a saved state as new pushes
      description: The body is a state, as in `controlBackupContents`.
      security: [{controlToken: []}]
      requestBody:
        required: true
        content: {application/octet-stream: {}}
      responses:
        "200":
          description: A message with the JSON of a `RestoreReport`.
          content: {application/octet-stream: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "500": {$ref: "#/components/responses/ControlFailure"}
        default: {$ref: "#/components/responses/Error"}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token of `edgenode token` or `edgenode setup`, a login token, or a token of an OIDC provider.
    password: {type: http, scheme: basic, description: "A user name and password, or a token as the password with any user name."}
    controlToken: {type: http, scheme: bearer, description: The token in `run.json`. It changes when the node starts.}

  parameters:
    Rollout: {name: name, in: path, required: true, description: The rollout's name., schema: {type: string}}
    IfRevision:
      name: if-revision
      in: query
      description: The request fails with 422 unless this revision is the newest. Use 0 for a new rollout.
      schema: {type: integer, minimum: 0}
    Strict:
      name: strict
      in: query
      description: If true, the request fails with 422 instead of using an imported tag whose registry refuses it or is unreachable.
      schema: {type: boolean}
    Digest:
      name: Edgenode-Digest
      in: header
      required: true
      description: The blob's digest, such as `sha256:...`.
      schema: {type: string}

  responses:
    BadRequest:
      description: A parameter or the body is invalid.
      content: {text/plain: {schema: {type: string}}}
    Unauthorized:
      description: The credentials are missing or wrong.
      content: {text/plain: {schema: {type: string}}}
    Forbidden:
      description: The caller lacks the role or the permission, or has sent credentials without TLS.
      content: {text/plain: {schema: {type: string}}}
    RolloutRefused:
      description: The change cannot be made, for example because content is unavailable or `if-revision` does not match.
      content: {text/plain: {schema: {type: string}}}
    ControlFailure:
      description: The call failed.
      content: {application/jsonl: {schema: {$ref: "#/components/schemas/FailureLine"}}}
    Error:
      description: The server has [rejected the request](http.md#rejected-requests), or has failed.
      content: {text/plain: {schema: {type: string}}}

  schemas:
    Fleet:
      type: object
      description: The sites and rollouts, as `edgenode fleet --json` prints them.
      required: [sites, rollouts]
      properties:
        sites: {type: array, items: {$ref: "#/components/schemas/FleetSite"}, description: All sites.}
        rollouts:
          type: array
          items: {$ref: "#/components/schemas/RolloutSummary"}
          description: The newest revision of each rollout.
        candidates:
          type: array
          items: {$ref: "#/components/schemas/FleetCandidate"}
          description: Up to 100 nodes that report, but do not count until they are adopted. Absent without a site list.
        refused:
          type: array
          items: {$ref: "#/components/schemas/UnknownNode"}
          description: Up to 1,024 nodes whose site login the site list does not know. Absent if there are none.
        hidden_awaited: {type: integer, description: "The number of awaited nodes that `refused` leaves out because they claim a known site. Absent if there are none."}
        restore_seconds_left: {type: integer, description: "After a restore: how long running sites may still need to report. Until then, no rollout counts as complete."}
        recovery:
          type: object
          description: The recovery after a restore or a reverted snapshot. Absent in normal operation.
          required: [pending, refused]
          properties:
            seconds_left: {type: integer, description: How long this node still accepts receipts and lists. Absent if recovery is closed.}
            pending: {type: array, items: {$ref: "#/components/schemas/ReturnedChange"}, description: The changes that wait for a decision.}
            refused: {type: array, items: {type: string}, description: Up to 16 nodes whose receipts or lists were refused because recovery is closed.}

    ReturnedChange:
      type: object
      description: A change that a site has returned to the head office.
      required: [id, kind, description, returned_by]
      properties:
        id: {type: string, description: The ID with which to approve or reject it.}
        kind: {type: string, enum: [removal, rollout, setting], description: A removal suspends access until the decision.}
        description: {type: string, description: "What an approval does, or a placeholder for callers that may not read it."}
        returned_by: {type: string, description: "The first node that returned it, and its site."}

    UnknownNode:
      type: object
      description: A node with an unknown site login. It chooses its site, name and labels itself.
      required: [site, name, key, labels, last_seen_seconds, awaited]
      properties:
        site: {type: string, description: The site that it claims.}
        name: {type: string, description: The node's name.}
        key: {type: string, description: The node's public key.}
        labels: {type: array, items: {type: string}, description: The labels that it claims.}
        address: {type: string, description: Where its first report came from. Absent for callers who may not read messages.}
        last_seen_seconds: {type: integer, description: The time since the last report.}
        awaited: {type: boolean, description: Whether the node is also listed among the sites and holds up their rollouts.}

    FleetCandidate:
      type: object
      description: A node outside the site list. It chooses its site, name and labels itself.
      required: [site, name, key, labels, last_seen_seconds]
      properties:
        site: {type: string, description: The site that it claims.}
        name: {type: string, description: The node's name.}
        key: {type: string, description: The node's public key.}
        labels: {type: array, items: {type: string}, description: The labels that it claims.}
        address: {type: string, description: Where its report came from. Absent for a cluster member and for callers who may not read messages.}
        last_seen_seconds: {type: integer, description: The time since the last report or poll.}

    FleetSite:
      type: object
      description: A site and the last reports of its nodes.
      required: [name, labels, state, nodes, rollouts]
      properties:
        name: {type: string, description: The site's name.}
        labels: {type: array, items: {type: string}, description: Labels such as `region=north`.}
        state:
          type: string
          enum: [offline, problem, unknown, ok]
          description: >-
            A site is `offline` after four intervals without a report or a poll, and `unknown` if no node has joined, one has
            never reported, or its list of client nodes has not arrived. It is `problem` if a node is offline, a node or a client
            node that is on has an error, or a rollout has failed. Warnings and alarms do not change the state.
        last_seen_seconds: {type: integer, description: The time since the last report or poll.}
        nodes: {type: array, items: {$ref: "#/components/schemas/FleetNode"}, description: The site's nodes.}
        rollouts:
          type: object
          additionalProperties: {$ref: "#/components/schemas/RolloutProgress"}
          description: The progress of each rollout that targets the site.
        enrolled: {type: boolean, description: Whether the site list has the site. Absent if the site list is empty.}
        time_zone: {type: string, description: "The time zone, such as `Europe/Oslo`."}
        client_nodes: {$ref: "#/components/schemas/ClientNodeCounts"}

    ClientNodeCounts:
      type: object
      description: The numbers of a site's client nodes, and their problems. Absent if the site has none.
      required: ["on", "off", unknown, with_problems]
      properties:
        "on": {type: integer}
        "off": {type: integer}
        unknown: {type: integer, description: "Those whose node is offline, has just started, or has not sent its list."}
        with_problems:
          type: array
          description: Up to 64 client nodes that are on and have problems or alarms. Those with errors come first.
          items:
            type: object
            required: [name, active_problems, alarm_details]
            properties:
              name: {type: string}
              active_problems: {type: array, items: {$ref: "#/components/schemas/Problem"}}
              alarm_details: {type: array, items: {$ref: "#/components/schemas/Problem"}}

    MachineList:
      type: object
      description: The nodes of a site and then its client nodes, each sorted by name.
      required: [machines]
      properties:
        machines: {type: array, items: {$ref: "#/components/schemas/Machine"}}
        incomplete: {type: array, items: {type: string}, description: The nodes whose client nodes are missing or may be out of date.}

    Machine:
      type: object
      description: A node or a client node.
      required: [name, key, kind, state, releases]
      properties:
        name: {type: string}
        key: {type: string, description: The machine's public key.}
        kind: {type: string, enum: [node, client]}
        state: {type: string, enum: [offline, unknown, "off", "on"], description: "Only a node can be `offline`, and only a client node `off`."}
        version: {type: string, description: The version of edgenode.}
        last_seen_seconds: {type: integer, description: The time since the machine was last known to be on.}
        reports_to: {type: string, description: The node to which a client node has last reported.}
        active_problems: {type: array, items: {$ref: "#/components/schemas/Problem"}, description: Only for a client node that is on.}
        releases:
          type: object
          description: By the rollout's name. A client node has the rollouts for which it has a runner.
          additionalProperties:
            type: object
            properties:
              revision: {type: integer, description: The last revision whose program has succeeded on the machine.}
              tag: {type: string, description: The release tag of that revision. Absent for callers that may not read all names.}
              active_revision: {type: integer, description: The revision that the machine is to run.}
              active_tag: {type: string, description: The release tag of the active revision.}
              run:
                type: string
                enum: [failed, pending, running, succeeded]
                description: The state of the program for the active revision. Absent without a runner.

    FleetNode:
      type: object
      description: A node of a site.
      required: [key, name, state]
      properties:
        key: {type: string, description: The node's public key.}
        name: {type: string, description: The node's name.}
        state: {type: string, enum: [offline, problem, unknown, ok], description: As for a site.}
        last_seen_seconds: {type: integer, description: The time since the last report or poll.}
        health: {$ref: "#/components/schemas/NodeHealth"}
        clock_skew_seconds: {type: integer, description: How far the node's clock is ahead of this one's.}
        time_zone: {type: string, description: "The time zone, such as `Europe/Oslo`."}
        address:
          type: string
          description: Where the site's other nodes reach this one, as `host:port`. Absent for callers who may not read messages.
        cloned: {type: boolean, description: Whether several machines have used the key.}
        observed_problems:
          type: array
          items: {$ref: "#/components/schemas/Problem"}
          description: The problems that the head office has detected. They name no content.
        warnings:
          type: array
          items: {type: string}
          description: The text and the remedy of each of `observed_problems`.

    NodeHealth:
      type: object
      description: The byte counts since the node started, and its problems.
      required: [version, alarms]
      properties:
        version: {type: string, description: The version of edgenode.}
        store_bytes: {type: integer, description: The size of the store.}
        store_limit: {type: integer, description: How large the store can grow.}
        served_bytes: {type: integer, description: The bytes served to clients.}
        bytes_to_other_zones: {type: integer, description: The content bytes sent to members of other zones. Absent if there were none.}
        wan_bytes: {type: integer, description: The content bytes received over the WAN.}
        link_bytes: {type: integer, description: "All WAN traffic, in both directions. Absent for release 0.4.0 and earlier."}
        uptime_seconds: {type: integer, description: The period that the byte counts cover. Absent for release 0.4.0 and earlier.}
        delta_saved_bytes: {type: integer, description: The size of the layers that arrived as deltas minus the size of the deltas.}
        alarms: {type: integer, description: The number of alarms.}
        problem: {type: string, description: "The most important error, or else the last alarm."}
        active_problems:
          type: array
          items: {$ref: "#/components/schemas/Problem"}
          description: The present problems, the most severe first, except failed rollouts. Absent if the node has neither problems nor alarms.
        alarm_details:
          type: array
          items: {$ref: "#/components/schemas/Problem"}
          description: The unacknowledged alarms, oldest first. Absent if there are none. Release 0.5.0 reports at most one.
        failed_pulls:
          type: array
          items: {$ref: "#/components/schemas/FailedPull"}
          description: The pulls that have failed recently. Absent for release 0.4.0 and earlier.

    FailedPull:
      type: object
      description: An image or module that clients have recently failed to pull.
      required: [name, reason, clients]
      properties:
        name: {type: string, description: The requested name.}
        reason: {type: string, description: Why the last attempt failed.}
        clients: {type: integer, description: The number of clients whose last attempt failed.}
        code: {type: string, description: "The cause, such as `pull_outside_scope`. Absent for release 0.5.0."}
        pattern: {type: string, description: "For `pull_outside_scope`, the content pattern of the repository or module."}
        remedy: {type: string, description: What to do. Absent if the code is unknown.}

    RolloutProgress:
      type: object
      description: How far a node, or a whole site, is with a rollout.
      required: [state, bytes]
      properties:
        state:
          type: string
          enum: [failed, rolled_back, pending, fetching, waiting, complete, untargeted]
          description: >-
            From the most to the least urgent; a site has the first state that any of its nodes has. A `pending` node
            has not reported on the current revision. An `untargeted` node has only the signed list.
        active_revision: {type: integer, description: The revision that the tags point to.}
        bytes: {type: integer, description: The bytes finished so far.}
        total_bytes: {type: integer, description: The size of the revision. Absent until the manifests have been read.}
        seconds_left: {type: integer, description: The estimated remaining time.}
        detail: {type: string, description: The reason for a failure or for waiting.}
        wan_bytes: {type: integer, description: "The WAN traffic for this revision, in both directions."}
        plain_bytes: {type: integer, description: The bytes that one plain pull of this revision would have transferred.}
        clients: {type: integer, description: The number of clients that have pulled some of the active revision. Absent if unknown.}
        run: {$ref: "#/components/schemas/RunStatus"}
        client_runs:
          type: object
          description: >-
            The site's client nodes that have a runner, by their state with the active revision. Absent if there are none. If
            they are the only runners and all are `off`, `run` is absent.
          required: [succeeded, failed, pending, "off", unknown]
          properties:
            succeeded: {type: integer}
            failed: {type: integer}
            pending: {type: integer, description: "Switched on, and without a result."}
            "off": {type: integer, description: "Switched off, and without a result."}
            unknown: {type: integer, description: "In an unknown state, and without a result."}
        whole_layers:
          type: array
          description: >-
            The layers that crossed the WAN whole although a base existed, by reason. Absent if there are none, and for
            sites that run release 0.4.0 or earlier.
          items:
            type: object
            required: [reason, layers, lasting]
            properties:
              reason: {type: string, description: A value of the label `reason` of `edgenode_layers_whole_total`.}
              layers: {type: integer, description: The number of layers.}
              lasting: {type: boolean, description: "Whether later revisions will cross whole too, unless an operator acts."}

    RunStatus:
      type: object
      description: How far the program of `edgenode rollout run` is with the active revision. Absent without a runner.
      required: [state]
      properties:
        state:
          type: string
          enum: [failed, pending, running, succeeded]
          description: From the most to the least urgent; a site has the first state that any of its runners has.
        exit_status: {type: integer, description: The exit status of a failed program. Absent if it did not finish.}
        output: {type: string, description: The last 400 bytes of a failed program's output.}
        machine: {type: string, description: The client node on which the program has failed.}
        window: {type: string, description: The window for which a pending program waits.}

    RolloutSummary:
      type: object
      description: The newest revision of a rollout and its progress.
      required: [name, revision, created, delivery, promoted, modules, sites, states]
      properties:
        name: {type: string, description: The rollout's name.}
        revision: {type: integer, description: The revision's number.}
        created: {type: integer, description: "The time of creation, in seconds since 1970."}
        restores: {type: integer, description: "For a rollback, the revision whose content returns."}
        delivery: {$ref: "#/components/schemas/Delivery"}
        promoted: {type: boolean, description: False while only the canaries get the revision.}
        images:
          type: array
          items: {type: string}
          description: The images, each with its digest. Absent for callers that may not see the content of rollouts.
        tags:
          type: array
          description: The [tag](../rollouts.md#see-the-fleet) of each recent revision that has images. Absent for the same callers.
          items:
            type: object
            required: [revision, tag]
            properties:
              revision: {type: integer, description: The revision's number.}
              tag: {type: string, description: "The name and tag of its main image, such as `till:1.4`."}
        modules: {type: integer, description: The number of modules.}
        sites: {type: integer, description: The number of targeted sites.}
        states:
          type: object
          additionalProperties: {type: integer}
          description: The number of sites in each state of `RolloutProgress`.
        wan_bytes:
          type: integer
          description: The bytes that crossed the WAN, summed over the sites that also report `plain_bytes`.
        wan_is_partial:
          type: boolean
          description: Present if `wan_bytes` includes a site that counts only content, as release 0.4.0 does.
        plain_bytes: {type: integer, description: The bytes that plain pulls at these sites would have transferred.}
        canary_seconds_left: {type: integer, description: "The rest of the canary time, while all canaries are complete."}
        stock:
          $ref: "#/components/schemas/RolloutStock"
          description: What this node has of the content. Absent unless it is a head office node of the rollout.

    RolloutStock:
      type: object
      description: What a head office node has of the revisions of a rollout.
      required: [state, platforms, revisions]
      properties:
        state: {type: string, enum: [incomplete, fetching, checking, complete], description: "The first of these states that any revision has."}
        platforms:
          type: array
          items: {type: string}
          description: The platforms for which the images are fetched, besides those that a compose file names.
        revisions:
          type: array
          items: {$ref: "#/components/schemas/RevisionStock"}
          description: The newest revision, and then those that sites install or that a rollback can restore.

    RevisionStock:
      type: object
      description: What a head office node has of one revision.
      required: [revision, state]
      properties:
        revision: {type: integer, description: The revision's number.}
        state: {type: string, enum: [incomplete, fetching, checking, complete], description: "`incomplete` if the last attempt has failed."}
        missing:
          type: array
          items: {$ref: "#/components/schemas/MissingItem"}
          description: The first 20 missing images and modules. Absent for callers that may not read all names.
        missing_count: {type: integer, description: The number of missing images and modules. Absent while the state is `checking`.}
        fetched_bytes: {type: integer, description: The bytes that the running attempt has fetched.}

    MissingItem:
      type: object
      description: An image or a module version that a head office node lacks in whole or in part.
      required: [name]
      properties:
        name: {type: string, description: "The image, or the module with its version."}
        reason: {type: string, description: Why it could not be fetched. Absent until an attempt has failed.}

    Delivery:
      type: object
      description: Which sites get a revision, and when.
      required: [targets, canaries]
      properties:
        targets:
          type: array
          items: {type: string}
          description: Selectors of sites. Each has comma-separated terms that must all match, such as `shop-*,region=north`.
        canaries: {type: array, items: {type: string}, description: Selectors of the targets that go first.}
        window: {type: string, description: "The hours in which sites fetch, in their local time, such as `01:00-05:00`."}
        replicas: {type: integer, description: The number of nodes at each site that store the content. Absent for all.}

    Inventory:
      type: object
      description: The site list, or the part that a change affected.
      required: [sites, tokens]
      properties:
        sites: {type: array, items: {$ref: "#/components/schemas/Site"}, description: The sites.}
        tokens:
          type: array
          items: {$ref: "#/components/schemas/SiteToken"}
          description: The tokens that can still enroll a node.
        token: {type: string, description: The text of a new token. It cannot be shown again.}
        changed: {type: boolean, description: "After a change, whether it has altered the site list."}
        existed: {type: boolean, description: True if the site or imaging token to add was already there.}
        secured_sites: {type: array, items: {type: string}, description: "After `secure-clients`: the names of the sites that it has changed."}
        revoked_nodes:
          type: array
          items: {$ref: "#/components/schemas/SiteNode"}
          description: The nodes that the change has revoked.
        was_adopted:
          type: boolean
          description: Whether the site of `revoked_nodes` may also have a login or membership that was created by hand.
        valid_imaging_tokens:
          type: array
          items: {type: string}
          description: The IDs of the imaging tokens that the site's nodes have used, and that can still create sites.
        joined_nodes:
          type: array
          items: {$ref: "#/components/schemas/SiteNode"}
          description: "After a token is revoked: the nodes that joined with it and remain enrolled."
        client_token_site: {type: string, description: "After a client token is revoked: the name of its site."}
        removed_client_nodes:
          type: array
          description: The client nodes that the change has removed.
          items:
            type: object
            required: [key, name]
            properties:
              key: {type: string, description: The public key.}
              name: {type: string, description: "The name, or `-` for a client node that has not reported."}
        joined_head_office_node: {type: string, description: "After a token of `setup --add-node` is revoked: the key of the node that has joined with it."}
        not_replicated_to:
          type: array
          items: {type: string}
          description: "After a change: the names of the head office nodes that have not stored it."
        notes: {type: array, items: {type: string}, description: "After a change: the same as sentences for the operator. In the list: the head office nodes whose tokens of `setup --add-node` are missing."}

    Site:
      type: object
      description: A site in the site list.
      required: [name, state, created, labels, certificate_names, nodes]
      properties:
        name: {type: string, description: The site's name.}
        state:
          type: string
          enum: [pending, enrolled, adopted]
          description: A `pending` site has no node yet. An `adopted` site was configured by hand.
        created: {type: integer, description: "The time of creation, in seconds since 1970."}
        labels: {type: array, items: {type: string}, description: Labels such as `region=north`.}
        time_zone: {type: string, description: "The time zone, such as `Europe/Oslo`."}
        certificate_names:
          type: array
          items: {type: string}
          description: Additional DNS names and IP addresses for the site's TLS certificates.
        parent: {type: string, description: "The URL at which the site reaches the head office, if it is not the default."}
        nodes: {type: array, items: {$ref: "#/components/schemas/SiteNode"}, description: The site's nodes.}
        scope: {type: string, enum: [all, rollouts], description: "The site's own scope, or else `access.site_scope`."}
        allow: {type: array, items: {type: string}, description: The site's patterns and those of `access.site_allow`.}
        ca: {type: string, enum: [head-office, shared], description: Who has the key of the site's CA. Absent until a node has joined.}
        networks: {type: array, items: {type: string}, description: The networks that the head office's certificates for the site cover.}
        pin: {type: string, description: "The key of the nodes' certificates, for curl's `--pinnedpubkey`. Absent in the list of all sites."}
        accepts_legacy_clients: {type: boolean, description: True if the site accepts the client credentials of release 0.6.0. Otherwise absent.}
        uncertified_nodes: {type: array, items: {type: string}, description: The nodes that have no certificate for their address.}
        settings: {$ref: "#/components/schemas/SiteSettings"}

    SiteSettings:
      type: object
      description: The settings of a site, and their state on its nodes. Present if a single site is selected or changed with `set`.
      required: [values, nodes]
      properties:
        values:
          type: array
          description: The values by key, with the highest precedence first.
          items:
            type: object
            required: [key, value, origin, overridden_by]
            properties:
              key: {type: string, description: "The full key, such as `store.capacity`."}
              value: {type: string, description: The value as inline TOML.}
              origin: {type: string, description: "`all sites`, `label KEY=VALUE` or `site`."}
              replaced_by: {type: string, description: The origin of the value that takes precedence.}
              overridden_by: {type: array, items: {type: string}, description: The nodes whose own files or environment set the key.}
        nodes:
          type: array
          description: The site's nodes.
          items:
            type: object
            required: [name, key, state, has_more_overrides]
            properties:
              name: {type: string, description: The node's name.}
              key: {type: string, description: The node's public key.}
              state:
                type: string
                enum: [applied, pending, reverted, invalid, refused, unsupported, unknown]
                description: What the node has done with the settings, as of its last report.
              detail: {type: string, description: The reason for the state.}
              has_more_overrides: {type: boolean, description: Whether the node overrides more keys than its report could name.}

    SettingsChange:
      type: object
      description: A change to the settings that exactly one of `site`, `label` and `all` selects.
      properties:
        site: {type: string, description: A site's name.}
        label: {type: string, description: A label such as `region=north`.}
        all: {type: boolean, description: Selects the settings of all sites.}
        file: {type: string, description: A TOML document that replaces the settings before `set` and `unset` apply.}
        set: {type: array, items: {type: string}, description: Assignments such as `store.capacity=20GiB`.}
        unset: {type: array, items: {type: string}, description: The keys to remove.}
        dry_run: {type: boolean, description: Whether to check the change without saving it.}

    SettingsListing:
      type: object
      description: The settings of a site, of a label or of all sites.
      required: [scope, settings, changed, dry_run, changes, affected_sites, warnings, not_replicated_to]
      properties:
        scope: {type: string, description: "`all sites`, `label KEY=VALUE` or `site NAME`."}
        settings: {type: object, additionalProperties: {type: string}, description: "The values after the change as inline TOML, by key."}
        changed: {type: boolean, description: "Whether anything changed, or would without `dry_run`."}
        dry_run: {type: boolean, description: Whether the change was only checked.}
        changes:
          type: array
          description: The keys whose values differ.
          items:
            type: object
            required: [key]
            properties:
              key: {type: string, description: The full key.}
              old: {type: string, description: The previous value. Absent if there was none.}
              new: {type: string, description: The new value. Absent if the key is removed.}
        affected_sites: {type: integer, description: The number of selected sites.}
        warnings: {type: array, items: {type: string}, description: Values that are probably mistakes or will have no effect.}
        not_replicated_to: {type: array, items: {type: string}, description: The head office nodes that have not stored the change.}

    SiteNode:
      type: object
      description: An enrolled node.
      required: [name, key, site, enrolled]
      properties:
        name: {type: string, description: The node's name.}
        key: {type: string, description: The node's public key.}
        site: {type: string, description: The site's name.}
        enrolled: {type: integer, description: "The time of enrollment, in seconds since 1970."}
        address: {type: string, description: The node's cluster address.}
        joined_with: {type: string, description: The ID of the token with which it joined. Absent for an adopted node.}
        returned: {type: boolean, description: "True if a receipt has restored the node's record, and otherwise absent."}

    SiteToken:
      type: object
      description: A token that can still enroll a node. A reusable one is listed after it has been used too.
      required: [id, site, imaging, expires, single_use, uses]
      properties:
        id: {type: string, description: The ID by which the token is revoked.}
        site: {type: string, description: "A name, or the pattern of an imaging token. Empty for the token of a head office node."}
        head_office_node: {type: string, description: "For a token of `setup --add-node`: the new node's DNS name or address."}
        imaging: {type: boolean, description: Whether the token creates the sites that match its pattern.}
        expires: {type: integer, description: "The expiry, in seconds since 1970."}
        single_use: {type: boolean, description: Whether the token enrolls only one node.}
        uses: {type: integer, description: "The number of times that the token was used. It is 0 for a client token, whose uses the head office does not learn."}
        client: {type: boolean, description: True for a token of client nodes.}
        scope: {type: string, enum: [all, rollouts], description: The scope of the sites that an imaging token creates.}

    SiteChange:
      type: object
      description: A change to the site list.
      required: [action, name]
      properties:
        action:
          type: string
          enum: [add, imaging, set, token, replace, remove, adopt, revoke, client-token, remove-client, secure-clients, revoke-signer]
          description: The subcommand of `edgenode site`. `imaging` corresponds to `site add --imaging`, `client-token` to `site token --client`, `remove-client` to `site remove --client`, and `revoke-signer` to the option `--stolen`.
        name: {type: string, description: "A site's name; a pattern for `imaging`, `adopt` and `secure-clients`; a token's ID for `revoke`."}
        node: {type: string, description: "The name or key of the only node to replace or remove, or the key to adopt."}
        labels: {type: array, items: {type: string}, description: Labels to add. Each replaces those with the same key.}
        remove_labels: {type: array, items: {type: string}, description: "Labels, or keys of labels, to remove."}
        certificate_names:
          type: array
          items: {type: string}
          description: DNS names and IP addresses to add to the site's certificates. A site has at most 16.
        remove_certificate_names: {type: array, items: {type: string}, description: Certificate names to remove.}
        time_zone: {type: string, description: A name such as `Europe/Oslo`. An empty string clears the time zone.}
        parent:
          type: string
          description: The head office's HTTPS URL for this site, without a path. An empty string restores the default.
        scope: {type: string, enum: [all, rollouts, default], description: The private content that the site may pull.}
        allow: {type: array, items: {type: string}, description: "Content patterns to add to the scope, such as `oci/site/tools`. A site has at most 64."}
        remove_allow: {type: array, items: {type: string}, description: Content patterns to remove.}
        ca: {type: string, enum: [head-office, shared], description: Who has the key of the site's CA.}
        valid_seconds: {type: integer, description: "The lifetime of the new token. The default is 7 days, and the maximum 730."}
        single_use: {type: boolean, description: Whether the token enrolls only one node.}
        token_secret: {type: string, description: "The secret of the token, in place of a random one: 32 to 128 printable ASCII characters."}
        if_missing: {type: boolean, description: "For `add` and `imaging`, applies the settings to an existing site or token, and issues no random token."}
        if_exists: {type: boolean, description: "For `remove` and `set`, accepts that something to remove is absent."}
        addresses:
          type: array
          items: {type: string}
          description: "For `client-token`: up to 8 `host:port` at which client nodes reach the site's nodes, in place of the reported ones."
        site: {type: string, description: "For `revoke` of a client token: its site, in case the site list has lost the token's record."}
        with_nodes: {type: boolean, description: "For `revoke` of a client token: also removes the client nodes that have joined with it."}
      examples: [{action: add, name: shop-oslo, labels: [region=north]}]

    DiagnosticQuery:
      type: object
      required: [verb, site]
      properties:
        verb: {type: string, enum: [doctor, logs, alarms]}
        site: {type: string}
        node: {type: string, description: The name or key of the only node to ask.}
        offline: {type: boolean, description: "For `doctor`, whether to skip the upstream checks."}
        lines: {type: integer, minimum: 1, maximum: 2000, default: 100, description: "For `logs`, the most lines from each node."}
        since_seconds: {type: integer, minimum: 1, description: "For `logs`, the maximum age of a line."}
        level: {type: string, enum: [debug, info, notice, warning, error], description: "For `logs`, the minimum level."}
        seen_until: {type: string, description: "For `alarms`, clears those up to this `time` of a line. The answer's `lines` are the remaining alarms."}
      examples:
        - {verb: doctor, site: shop-oslo, offline: true}
        - {verb: logs, site: shop-oslo, node: oslo-1, lines: 20, since_seconds: 3600, level: notice}
    SiteDiagnosis:
      type: object
      required: [site, nodes]
      properties:
        site: {type: string}
        nodes:
          type: array
          items:
            type: object
            required: [name, key, state]
            properties:
              name: {type: string}
              key: {type: string}
              state: {type: string, enum: [answered, offline, adopted, unsupported, indirect, timeout, failed]}
              detail: {type: string, description: Why there is no answer.}
              findings: {type: array, items: {$ref: "#/components/schemas/Finding"}}
              lines: {type: array, items: {$ref: "#/components/schemas/LogLine"}, description: Oldest first.}
              truncated: {type: boolean, description: Whether older lines were left out because of the size limit.}
    Finding:
      type: object
      required: [verdict, subject, text]
      properties:
        verdict: {type: string, enum: [ok, warning, PROBLEM]}
        subject: {type: string}
        text: {type: string}
        remedy: {type: string}
        code: {type: string, description: "The [code](problems.md) of the problem that the finding reports, if it has one."}
    LogLine:
      type: object
      required: [time, level, message]
      properties:
        time: {type: string, description: "In UTC, by the node's clock."}
        level: {type: string, enum: [debug, info, notice, warning, error]}
        message: {type: string}
    RolloutHistory:
      type: object
      description: The recent revisions of a rollout.
      required: [name, revisions, restorable]
      properties:
        name: {type: string, description: The rollout's name.}
        revisions: {type: array, items: {$ref: "#/components/schemas/Revision"}, description: "The revisions, oldest first."}
        restorable:
          type: array
          items: {type: integer}
          description: The earlier revisions whose content is still pinned, so that a rollback can return to them.

    Revision:
      type: object
      description: One revision of a rollout.
      required: [revision, id, created, outcome, delivery, images, modules]
      properties:
        revision: {type: integer, description: The revision's number.}
        id: {type: integer, description: An unsigned identifier of up to 64 bits.}
        created: {type: integer, description: "The time of creation, in seconds since 1970."}
        author: {type: string, description: The login that created the revision. Absent if it is not known.}
        promoted_by: {type: string, description: "The login that promoted the revision, or `canaries`."}
        outcome:
          type: string
          enum: [candidate, released, superseded, withdrawn, rolled_back]
          description: >-
            A `candidate` is on trial at the canaries, and all other targets get the `released` revision. A `superseded`
            one was followed by another release. A `withdrawn` one was replaced before it had passed its canaries.
        restores: {type: integer, description: "For a rollback, the revision whose content returns."}
        delivery: {$ref: "#/components/schemas/Delivery"}
        canary_seconds: {type: integer, description: How long the canaries must be complete. Absent if no time is required.}
        images: {type: array, items: {$ref: "#/components/schemas/RolloutImage"}, description: The images.}
        modules: {type: array, items: {type: string}, description: "The modules, as `path@version`."}
        settings: {type: string, description: "The settings to distribute, as TOML."}

    RolloutImage:
      type: object
      description: An image or other OCI artifact.
      required: [repository, digest, private]
      properties:
        repository: {type: string, description: "The registry and repository as clients name them, before aliases and rewrites."}
        tag: {type: string, description: The tag that sites point to the digest.}
        digest: {type: string, description: The manifest's digest.}
        private: {type: boolean, description: Whether the content is private.}
        platforms:
          type: array
          items: {type: string}
          description: The platforms that a compose file names, which sites fetch besides their own.

    RolloutDraft:
      type: object
      description: The content and targets of a new revision. At most 8 MiB, with up to 256 targets and 256 canaries.
      required: [images, files, delivery, canary_seconds]
      properties:
        images: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/DraftImage"}, description: The images.}
        files:
          type: array
          maxItems: 20000
          items: {type: string}
          description: Module files that the node already has, such as `go/corp.example/lib@v1.2.0.zip`.
        settings: {type: string, description: "The settings to distribute, as TOML."}
        delivery: {$ref: "#/components/schemas/Delivery"}
        refresh_seconds: {type: integer, description: The interval at which the images are resolved again.}
        canary_seconds:
          type: integer
          description: How long the canaries must have been complete before the other sites proceed.
      examples: [{images: [{name: "site/till:5"}], files: [], delivery: {targets: [shop-*], canaries: []}, canary_seconds: 0}]

    DraftImage:
      type: object
      description: An image to roll out.
      required: [name]
      properties:
        name: {type: string, description: "An image, or a selector of tags."}
        location: {type: string, description: "Where the name was written, for messages."}
        platforms: {type: array, maxItems: 16, items: {type: string}, description: The platforms that sites fetch besides their own.}

    RolloutChange:
      type: object
      description: The response to a change of a rollout.
      required: [name, revision, changed, local, notes]
      properties:
        name: {type: string, description: The rollout's name.}
        revision: {type: integer, description: The revision's number.}
        changed: {type: boolean, description: False if the rollout already was as requested.}
        local: {type: boolean, description: True if the change was made at a site.}
        notes: {type: array, items: {type: string}, description: Notes for the operator.}
        details:
          $ref: "#/components/schemas/Revision"
          description: The revision that was created or, after a dry run, would be.
        diff: {$ref: "#/components/schemas/RolloutDiff"}
        deleted_tags:
          type: array
          items: {type: string}
          description: The images that keep an earlier digest, because their registries no longer have their tags.
        estimate:
          $ref: "#/components/schemas/TransferEstimate"
          description: Only after a dry run, and only if it could be computed.
        followed:
          type: array
          items: {type: string}
          description: After a rollback at a site, the names of its other nodes that serve the same revision.
        not_followed:
          type: array
          items: {type: string}
          description: The names of those that do not yet. `notes` has the reasons.

    RolloutDiff:
      type: object
      description: The differences between two revisions of a rollout.
      required: [changes]
      properties:
        base: {type: integer, description: The earlier revision. Absent if there is none.}
        changes: {type: array, items: {$ref: "#/components/schemas/RolloutDifference"}, description: The differences.}

    RolloutDifference:
      type: object
      description: One difference between two revisions.
      required: [kind, action, name]
      properties:
        kind: {type: string, enum: [image, module, option], description: What differs.}
        action: {type: string, enum: [added, changed, dropped], description: How it differs.}
        name: {type: string, description: "An image with its tag, a module's path, or an option of `rollout create`."}
        old: {type: string, description: "The digest, versions or value in the earlier revision."}
        new: {type: string, description: "The digest, versions or value in the new revision."}

    TransferEstimate:
      type: object
      description: The bytes that one site needs for a revision, without manifests, attachments and protocol overhead.
      required: [wan_bytes, plain_bytes, total_bytes]
      properties:
        base: {type: integer, description: The revision that the site is assumed to have.}
        wan_bytes: {type: integer, description: The bytes that would cross the WAN.}
        plain_bytes: {type: integer, description: The same without deltas.}
        total_bytes: {type: integer, description: The size for a site that has nothing.}

    Status:
      type: object
      description: The state of a node, as `edgenode status --json` prints it.
      required: [node, traffic]
      properties:
        node: {$ref: "#/components/schemas/NodeStatus", description: The node's public key.}
        traffic: {$ref: "#/components/schemas/Traffic"}

    NodeStatus:
      type: object
      description: The store, upstreams, peers and problems of a node.
      required: [version, uptime_seconds, store, upstreams, registries, in_flight, alarms]
      properties:
        name: {type: string, description: The node's display name.}
        version: {type: string, description: The version of edgenode.}
        uptime_seconds: {type: integer, description: The time since the process started.}
        not_ready_because:
          type: string
          description: >-
            The reason why the node cannot serve. Absent if it is ready. A node with an unreachable upstream is still
            ready, because it serves cached content.
        alone_because: {type: string, description: Why a cluster member is running without its cluster. Otherwise absent.}
        is_client_node: {type: boolean, description: True on a client node. Otherwise absent.}
        store: {$ref: "#/components/schemas/Store"}
        upstreams: {type: array, items: {$ref: "#/components/schemas/Upstream"}, description: The upstreams and parents.}
        registries:
          type: array
          items: {$ref: "#/components/schemas/Registry"}
          description: The registries that have cached content or have been contacted.
        modules:
          $ref: "#/components/schemas/HostedModules"
          description: The modules that are published to this node and replicated to others. Absent if there are none.
        hosted:
          $ref: "#/components/schemas/HostedHealth"
          description: The health of hosted content. Absent if the node hosts nothing.
        in_flight: {type: array, items: {$ref: "#/components/schemas/Download"}, description: The downloads in progress.}
        peers:
          type: array
          items: {$ref: "#/components/schemas/PeerStatus"}
          description: The peers, nearest first. Absent if the node is not in a cluster.
        survival: {$ref: "#/components/schemas/Survival", description: Absent if the node is not in a cluster.}
        offline: {$ref: "#/components/schemas/OfflineSummary", description: The whole site's content in use.}
        site_traffic: {$ref: "#/components/schemas/SiteTraffic", description: Absent if the node is not in a cluster or is still counting.}
        warming:
          type: array
          items: {$ref: "#/components/schemas/Prefetch"}
          description: The lists that are prefetched on a schedule. Absent if there are none.
        site:
          $ref: "#/components/schemas/LocalSite"
          description: The rollouts that target this node's site. Absent if there are none.
        keep: {$ref: "#/components/schemas/Keep", description: "Absent without a `[keep]` section."}
        checks: {type: array, items: {$ref: "#/components/schemas/Check"}, description: The state of the node's dependencies.}
        certificates:
          type: array
          items: {$ref: "#/components/schemas/Certificate"}
          description: The certificates that this node presents. Absent if there are none.
        http_clients:
          type: array
          items: {$ref: "#/components/schemas/HTTPClient"}
          description: >-
            The clients that have used plain HTTP since the node began to offer HTTPS, latest first. Absent if there are
            none.
        alarms:
          type: array
          items: {type: string}
          description: The unacknowledged alarms, oldest first. Each starts with its time.
        active_problems:
          type: array
          items: {$ref: "#/components/schemas/Problem"}
          description: >-
            All present problems, the most severe first. `not_ready_because`, `alone_because`, `store.not_kept_because`,
            `site.problems`, `keep.problems` and `checks` repeat some of them as text. Absent in release 0.5.0 and earlier.
        alarm_details:
          type: array
          items: {$ref: "#/components/schemas/Problem"}
          description: The entries of `alarms`, in the same order. Absent in release 0.5.0 and earlier.

    Problem:
      type: object
      description: >-
        A present problem or an alarm. A caller that may not read its details gets an empty subject, no facts, the
        code's summary as the text, and a placeholder as the remedy.
      required: [code, severity, subject, facts, text, remedy]
      properties:
        code: {type: string, description: "One of the [problem codes](problems.md). Later releases add codes."}
        severity: {type: string, enum: [event, warning, error, critical, fatal]}
        subject: {type: string, description: "What has the problem, such as an image or a rollout. Empty for the node as a whole."}
        facts: {type: object, additionalProperties: {type: string}, description: The values in the text and the remedy.}
        since: {type: integer, description: "When the problem began, in seconds since 1970. Absent if that is unknown."}
        text: {type: string, description: What is wrong.}
        remedy: {type: string, description: What to do about it.}

    Store:
      type: object
      description: The size and state of the store.
      required: [bytes, capacity, objects, references, evicted_objects, evicted_bytes]
      properties:
        bytes: {type: integer, description: "The disk space used, in bytes."}
        capacity: {type: integer, description: "The capacity in bytes, or 0 for no limit."}
        objects: {type: integer, description: The number of stored objects.}
        references: {type: integer, description: The number of names that point to objects.}
        evicted_objects: {type: integer, description: The number of evicted objects.}
        evicted_bytes: {type: integer, description: The size of the evicted objects.}
        disk_bytes: {type: integer, description: The size of the store's disk.}
        disk_free_bytes: {type: integer, description: The free space on the store's disk.}
        not_kept_because:
          type: string
          description: >-
            The reason why new content is passed through without caching, with the remedy. Absent while caching works.

    Upstream:
      type: object
      description: An upstream or a parent.
      required: [name, url, is_healthy, detail]
      properties:
        name: {type: string, description: The upstream's name.}
        url: {type: string, description: The upstream's URL.}
        is_healthy: {type: boolean, description: Whether requests are being sent to the upstream.}
        detail: {type: string, description: "One human-readable line: the last error, or when the upstream is probed next."}
        is_parent: {type: boolean, description: "True for a parent node, and otherwise absent."}

    Registry:
      type: object
      description: The rate limit, state and cached content of one registry.
      required: [name, is_asked, held]
      properties:
        name: {type: string, description: The registry's name.}
        is_asked: {type: boolean, description: Whether requests are currently sent to the registry.}
        rate_limit:
          type: integer
          description: The manifest requests allowed per window, if the registry has reported a limit.
        rate_limit_remaining: {type: integer, description: The manifest requests that remain in the window.}
        resumes_in_seconds:
          type: integer
          description: The time until manifest requests resume after the registry rate-limited them.
        held: {$ref: "#/components/schemas/CachedImageTotals"}
        hosting:
          $ref: "#/components/schemas/HostedRegistry"
          description: Set if this node hosts the registry, whose images then have no upstream.
        pushes:
          $ref: "#/components/schemas/PushQueue"
          description: The pushes that are queued for the registry. Absent if there are none.

    CachedImageTotals:
      type: object
      description: The totals of the cached images of one registry.
      required: [repositories, tags, bytes]
      properties:
        repositories: {type: integer, description: The number of repositories.}
        tags: {type: integer, description: The number of tags.}
        bytes:
          type: integer
          description: The size of manifests, configurations and layers, each counted once even if repositories share it.

    HostedRegistry:
      type: object
      description: The quota and replication status of a registry that this node hosts.
      properties:
        quota: {type: integer, description: The quota in bytes.}
        copies: {type: integer, description: The target number of replicas of each layer. Absent without replication.}
        lacking_copies: {type: integer, description: The number of layers that have fewer replicas.}

    PushQueue:
      type: object
      description: The pushes that await delivery to an upstream registry.
      required: [waiting, refused, oldest_seconds]
      properties:
        waiting: {type: integer, description: "The number of queued manifests, including those that the registry refused."}
        refused: {type: integer, description: The number of manifests that the registry refused.}
        oldest_seconds: {type: integer, description: The age of the oldest push.}
        detail: {type: string, description: A human-readable reason why the pushes are still queued.}

    HostedModules:
      type: object
      description: The replication of published modules.
      required: [versions, copies, lacking_copies]
      properties:
        versions: {type: integer, description: The number of module versions.}
        copies: {type: integer, description: The target number of replicas of each version.}
        lacking_copies: {type: integer, description: The number of versions that have fewer replicas.}

    HostedHealth:
      type: object
      description: The [health of hosted content](../hosting.md#check-hosted-content).
      required: [is_known, unconfigured, warnings]
      properties:
        is_known:
          type: boolean
          description: >-
            False while a node that has just started asks its peers or reads its bucket. The next three lists are absent
            then.
        missing: {$ref: "#/components/schemas/HostedList", description: Content of which some part is on no node.}
        unavailable:
          $ref: "#/components/schemas/HostedList"
          description: Content of which some part is on no reachable node, but may be on an unreachable one.
        under_replicated:
          $ref: "#/components/schemas/HostedList"
          description: Content that can be pulled, but has fewer replicas than its table asks for.
        unconfigured:
          $ref: "#/components/schemas/HostedList"
          description: The repositories and modules that have content in the store but no table in the configuration.
        is_unconfigured_shared:
          type: boolean
          description: True if `unconfigured` lists content in a bucket, which other nodes may serve.
        log_failure:
          type: string
          description: The error, while changes from peers cannot be written to the log of hosted content.
        warnings:
          type: array
          items: {$ref: "#/components/schemas/Notice"}
          description: Settings that do not have the effect that they ask for.

    HostedList:
      type: object
      description: The first entries of a list, and the length of the whole list.
      required: [total, items]
      properties:
        total: {type: integer, description: The length of the whole list.}
        items:
          type: array
          items: {$ref: "#/components/schemas/HostedItem"}
          description: The first entries by name. The status has at most 20.

    HostedItem:
      type: object
      description: A hosted name that needs attention.
      required: [name]
      properties:
        name:
          type: string
          description: A tag, an untagged manifest or a module version; in `unconfigured`, a repository or a module path.
        replicas:
          type: integer
          description: The number of reachable nodes that store the least replicated part. Absent in `unconfigured`.
        wanted_replicas: {type: integer, description: The configured number of replicas.}

    Notice:
      type: object
      description: A problem and what to do about it.
      required: [text, remedy]
      properties:
        text: {type: string, description: The problem.}
        remedy: {type: string, description: What to do.}

    Download:
      type: object
      description: A download in progress.
      required: [name, received_bytes, readers, is_private]
      properties:
        name: {type: string, description: The content's name.}
        received_bytes: {type: integer, description: The bytes received so far.}
        total_bytes: {type: integer, description: "The size, if it is known."}
        readers: {type: integer, description: The number of requests that read the download.}
        is_private: {type: boolean, description: Whether the name may be shown only to users with access to private content.}

    PeerStatus:
      type: object
      description: Another node of the cluster.
      required: [node, zone, state, address, objects, received_bytes, sent_bytes, lies, software]
      properties:
        node: {type: string, description: The peer's public key.}
        zone: {type: string, description: The node's zone.}
        state: {type: string, description: "`alive`, `suspect`, `dead` or `left`."}
        address: {type: string, description: The node's cluster address.}
        round_trip_milliseconds: {type: number, description: The last measured round-trip time.}
        objects: {type: integer, description: The number of objects that the peer reports having.}
        received_bytes: {type: integer, description: The content bytes received from the peer.}
        sent_bytes: {type: integer, description: The content bytes sent to the peer.}
        lies: {type: integer, description: The number of times that the peer sent bad data.}
        last_lie: {type: string, description: A description of the last bad data.}
        software: {type: string, description: The node's version of edgenode.}
        name: {type: string, description: The peer's display name.}

    Prefetch:
      type: object
      description: The status of a list of modules and images that is prefetched on a schedule.
      required: [name, failed_files]
      properties:
        name: {type: string, description: "The name of the `[[warm]]` list."}
        progress:
          $ref: "#/components/schemas/PrefetchProgress"
          description: The progress of the current run. Absent between runs.
        starts_in_seconds: {type: integer, description: The time until the next run.}
        ended_seconds_ago: {type: integer, description: The time since the last run ended. Absent before the first run.}
        failed_files: {type: integer, description: The number of files that the last run failed to fetch.}
        last_failure: {type: string, description: The reason for the first of these failures.}

    PrefetchProgress:
      type: object
      description: The progress of one run.
      required: [files, total_files, failed_files, bytes]
      properties:
        files: {type: integer, description: The number of finished files.}
        total_files: {type: integer, description: The number of known files.}
        failed_files: {type: integer, description: The number of failed files.}
        bytes: {type: integer, description: The bytes finished so far.}
        total_bytes: {type: integer, description: The total of the sizes that are known.}
        seconds_left: {type: integer, description: The estimated remaining time.}

    LocalSite:
      type: object
      description: This node's progress with the rollouts that target its site.
      required: [name, rollouts, problems]
      properties:
        name: {type: string, description: The site's name.}
        rollouts:
          type: object
          additionalProperties: {$ref: "#/components/schemas/RolloutProgress"}
          description: The progress by rollout name.
        problems: {type: array, items: {type: string}, description: Problems other than failed rollouts.}
        failed_pulls: {type: array, items: {$ref: "#/components/schemas/FailedPull"}, description: The pulls that have failed recently.}
        recovery: {type: string, description: "At a head office whose recovery is open: for how long, and how to close it."}

    Keep:
      type: object
      description: The images that `[keep]` protects.
      required: [stored]
      properties:
        in_use: {type: integer, description: The number of images in use. Absent until all sources have been read.}
        stored: {type: integer, description: How many of them are stored.}
        problem: {type: string, description: The first of `problems`.}
        problems: {type: array, items: {type: string}, description: The problems with sources and images.}
        imported:
          type: integer
          description: The images that were imported into the container runtime and cannot be fetched. `in_use` excludes them.

    Check:
      type: object
      description: The state of something that the node depends on, such as a provider's keys or a bucket.
      required: [name, summary]
      properties:
        name: {type: string, description: "The dependency, such as `bucket` or `vulndb`."}
        summary: {type: string, description: Its state. It never names content.}
        problem: {type: string, description: "The problem, if there is one."}

    Certificate:
      type: object
      description: A certificate that the node presents.
      required: [name, expires]
      properties:
        name: {type: string, description: "`tls` for the HTTP server's certificate, `cluster` for the membership certificate."}
        expires: {type: integer, description: The expiry in seconds since 1970.}

    HTTPClient:
      type: object
      description: A client that uses plain HTTP although the node offers HTTPS.
      required: [address, connections, last_seen_seconds]
      properties:
        address: {type: string, description: The client's IP address.}
        connections: {type: integer, description: The number of open connections.}
        last_seen_seconds: {type: integer, description: The time since the client was last seen.}

    Traffic:
      type: object
      description: The traffic since the node started.
      required: [by_source, connections, requests_in_flight, unverified, bytes_saved]
      properties:
        by_source:
          type: array
          items: {$ref: "#/components/schemas/ServedTraffic"}
          description: The content served, by source.
        connections: {type: integer, description: The number of open connections.}
        requests_in_flight: {type: integer, description: The number of requests in progress.}
        unverified:
          type: integer
          description: The number of files that were served before a checksum database could verify them.
        hit_rate:
          type: number
          description: The fraction of content responses that needed no upstream. Absent before the first response.
        bytes_saved:
          type: integer
          description: The bytes served to clients and to other zones, minus the rest of `link_bytes`, but at least 0.
        bytes_to_other_zones: {type: integer, description: The content bytes sent to members of other zones. Absent if there were none.}
        link_bytes: {type: integer, description: "All WAN traffic, in both directions."}
        received:
          type: array
          items: {$ref: "#/components/schemas/ReceivedTraffic"}
          description: The content bytes received, by source.
        line_bytes:
          type: integer
          description: "The content bytes received over the WAN: from upstreams, a parent and peers in other zones."
        line_limit: {type: integer, description: The current bandwidth limit in bytes per second. Absent if there is none.}
        layers: {$ref: "#/components/schemas/LayerTraffic", description: How layers crossed the WAN.}

    ServedTraffic:
      type: object
      description: The content served from one source.
      required: [source, answers, bytes]
      properties:
        source: {type: string, description: "`local`, `in_flight`, `peer` or `upstream`."}
        answers: {type: integer, description: The number of responses.}
        bytes: {type: integer, description: The bytes served.}

    ReceivedTraffic:
      type: object
      description: The content received from one source.
      required: [from, bytes]
      properties:
        from: {type: string, description: "`neighbour` (a peer in the same zone), `other_zone`, `parent` or `upstream`."}
        bytes: {type: integer, description: The bytes received.}

    LayerTraffic:
      type: object
      description: The layers that crossed the WAN.
      required: [deltas, layer_bytes, delta_bytes, whole]
      properties:
        deltas: {type: integer, description: The number of layers that crossed as deltas.}
        layer_bytes: {type: integer, description: The size of these layers.}
        delta_bytes: {type: integer, description: The size of their deltas.}
        whole:
          type: object
          additionalProperties: {type: integer}
          description: The number of layers that crossed whole, by reason.

    Cluster:
      type: object
      description: The state of this node and its cluster.
      required:
        - cluster
        - node
        - address
        - zone
        - roles
        - holds
        - revocationList
        - datagramsIn
        - datagramsOut
        - datagramBytesIn
        - datagramBytesOut
        - peers
      properties:
        cluster: {type: string, description: The cluster's ID.}
        node: {type: string, description: The node's public key.}
        name: {type: string, description: The node's display name.}
        address: {type: string, description: The node's cluster address.}
        zone: {type: string, description: The node's zone.}
        roles: {type: array, items: {type: string}, description: The node's cluster roles.}
        trust: {type: string, description: "Whether its zone trusts the node: `trusted`, `withheld` or `untrusted`."}
        holds: {type: integer, description: The number of objects that the node announces.}
        revocationList: {type: integer, description: The number of the current revocation list.}
        datagramsIn: {type: integer, description: The number of datagrams received.}
        datagramsOut: {type: integer, description: The number of datagrams sent.}
        datagramBytesIn: {type: integer, description: The size of the datagrams received.}
        datagramBytesOut: {type: integer, description: The size of the datagrams sent.}
        peers: {type: array, items: {$ref: "#/components/schemas/Peer"}, description: The other members.}
        sources:
          type: array
          items: {$ref: "#/components/schemas/Source"}
          description: The reachable members and the servers, in the order in which the node would ask them for a layer of 16 MiB.
        refused:
          type: array
          items: {$ref: "#/components/schemas/RefusedNode"}
          description: The nodes that recently made contact but are not members.
        refusedBy:
          type: array
          items: {$ref: "#/components/schemas/RefusingNode"}
          description: The nodes that do not accept this node as a member.
        ownKeyPlaces:
          type: array
          items: {type: string}
          description: The addresses at which other machines use this node's key.
        strictExpiry: {type: boolean, description: True if the node rejects expired certificates. Absent otherwise.}

    Peer:
      type: object
      description: One peer as the running node sees it, for `edgenode peers`.
      required: [node, address, zone, roles, state, software, holds, bytesIn, bytesOut, failures]
      properties:
        node: {type: string, description: The node's public key.}
        name: {type: string, description: The peer's display name.}
        address: {type: string, description: The node's cluster address.}
        zone: {type: string, description: The node's zone.}
        roles: {type: array, items: {type: string}, description: The node's cluster roles.}
        trust: {type: string, description: "Whether its zone trusts the node: `trusted`, `withheld` or `untrusted`."}
        state: {type: string, description: "`alive`, `suspect`, `dead` or `left`."}
        software: {type: string, description: The node's version of edgenode.}
        roundTrip: {type: number, description: The round-trip time in milliseconds.}
        throughput: {type: number, description: The throughput in bytes per second. Absent without a measurement from the last 10 minutes.}
        throughputAge: {type: number, description: The seconds since the throughput was measured.}
        holds: {type: integer, description: The number of objects that the node announces.}
        bytesIn: {type: integer, description: The content bytes received from the peer.}
        bytesOut: {type: integer, description: The content bytes sent to the peer.}
        failures: {type: integer, description: The number of failed requests to the peer.}
        blamedFor:
          type: string
          description: A description of the last bad data that the peer sent. Absent if it never sent any.
        expiresInDays: {type: integer, description: Days until its certificate expires.}
        silence: {type: number, description: Seconds since its last datagram over UDP.}
        remoteBecause: {type: string, description: "The measurement that shows that a member of this zone is not on the LAN, if there is one."}
        gossipOverTCP: {type: boolean, description: Present if gossip with the peer uses TCP because UDP is blocked.}
        keyPlaces:
          type: array
          items: {type: string}
          description: The addresses at which the peer's key is in use, if two machines share it.

    Source:
      type: object
      description: A source of content, with its measurements.
      required: [kind, name]
      properties:
        kind: {type: string, description: "`neighbor`, `other_zone`, `bucket`, `parent` or `upstream`."}
        name: {type: string, description: "A member's display name or short key, or the name of a server."}
        node: {type: string, description: A member's public key.}
        zone: {type: string, description: A member's zone.}
        rtt: {type: number, description: "The round trip to a member, or the time until a server began its last response, in milliseconds."}
        rate: {type: number, description: The rate in bytes per second. Absent without a measurement from the last 10 minutes.}
        age: {type: number, description: The seconds since the rate was measured.}
        rule:
          type: string
          description: >-
            What decides the source's place besides its speed: `outpaces`, `failed_recently`, `zone_order`, `metered`, `limited` or
            `fast_enough`.
        bytes: {type: integer, description: The bytes that the source has sent of one layer or zip.}

    RefusedNode:
      type: object
      description: A node that this node has refused.
      required: [node, reason]
      properties:
        node: {type: string, description: The node's public key.}
        reason: {type: string, description: The reason.}

    RefusingNode:
      type: object
      description: A node that has refused this node.
      required: [address, reason]
      properties:
        address: {type: string, description: The node's cluster address.}
        reason: {type: string, description: The reason.}

    Peers:
      description: The members of the cluster.
      type: object
      properties:
        cluster: {$ref: "#/components/schemas/Cluster", description: Absent if the node is not in a cluster.}

    ContentItem:
      type: object
      description: An image or module version on the node.
      required: [kind, name, complete, bytes, last_used, private, pinned]
      properties:
        kind: {type: string, enum: [image, module], description: The kind of content.}
        name:
          type: string
          description: >-
            For example `docker.io/library/nginx:1.27` or `golang.org/x/net@v0.34.0`. An untagged image has a digest
            instead.
        digest: {type: string, description: The digest of an image's manifest.}
        platforms: {type: array, items: {type: string}, description: The fully cached platforms of an image.}
        complete:
          type: boolean
          description: >-
            For an image, whether each platform that was pulled is [whole](copies.md#offline-states). For a module, whether its zip is cached.
        bytes:
          type: integer
          description: The cached size in bytes. Images share layers, so the sum of their sizes may exceed the store's size.
        last_used: {type: string, format: date-time, description: When the content was last used.}
        private: {type: boolean, description: Whether the content is private.}
        pinned: {type: boolean, description: Whether the content is pinned.}
        attachments:
          type: integer
          description: The number of an image's cached signatures, attestations and SBOMs, if there are any.

    Removal:
      type: object
      description: "The result of a removal: the content that was removed and the content that was kept."
      required: [removed, freed_bytes, shared, pinned, pins, holders]
      properties:
        removed: {type: array, items: {type: string}, description: "The removed names, as `edgenode ls` showed them."}
        freed_bytes: {type: integer, description: The size of the removed content.}
        shared:
          type: array
          items: {$ref: "#/components/schemas/SharedContent"}
          description: The content that was kept because other content needs it.
        pinned: {type: array, items: {type: string}, description: "The pinned names. If there are any, nothing is removed."}
        pins: {type: array, items: {type: string}, description: The pins of these names.}
        holds: {type: array, items: {$ref: "#/components/schemas/Hold"}, description: The owners of these pins.}
        used_by: {type: array, items: {type: string}, description: "The rollouts and `[keep]` sections that prevent the removal."}
        holders:
          type: array
          items: {type: string}
          description: The peers that also have the content, from which clients can still get it.
        permanent:
          type: array
          items: {type: string}
          description: The removed names that were hosted, and are therefore deleted on all nodes.
        cancelled_pushes: {type: array, items: {type: string}, description: The queued pushes that will not reach their registry.}
        needs_confirmation: {type: boolean, description: True if the removal needs `--yes` or `confirm=true`.}
        awaits_gc:
          type: boolean
          description: True if `freed_bytes` stay on disk until they are [purged](../hosting.md#quota-and-disk-space).

    SharedContent:
      type: object
      description: Bytes that were kept because other cached content needs them.
      required: [name, bytes]
      properties:
        name: {type: string, description: The other content.}
        bytes: {type: integer, description: The bytes that it needs.}

    ContentExplanation:
      type: object
      description: "A node's report on one name: whether and how it is cached, who may access it, and why serving it failed."
      required: [name, complete, held, held_count, platforms, partial_platforms, pins, audience, sources, holders, failures]
      properties:
        name: {type: string, description: The name as `edgenode ls` shows it.}
        complete: {type: boolean, description: "Whether the content is [whole](copies.md#offline-states) on this node."}
        held:
          type: array
          items: {type: string}
          description: For an image without a tag or a module without a version, the first 100 cached names.
        held_count: {type: integer, description: The total number of such names.}
        digest: {type: string, description: The content's digest.}
        bytes: {type: integer, description: The cached size in bytes.}
        platforms: {type: array, items: {type: string}, description: The fully cached platforms.}
        partial_platforms: {type: array, items: {type: string}, description: The partly cached platforms.}
        origin: {type: string, description: "The source of the content: an upstream, peers, a rollout or an imported file."}
        fetched: {type: string, format: date-time, description: When the content was fetched.}
        checked: {type: string, format: date-time, description: When the upstream last confirmed a tag.}
        last_used: {type: string, format: date-time, description: When the content was last used.}
        proof: {type: string, description: How the content was verified.}
        pins: {type: array, items: {type: string}, description: The pins that match.}
        holds:
          type: array
          items: {$ref: "#/components/schemas/Hold"}
          description: The holds on the name and on its digest. Only operators and callers who may pull everything get them.
        private: {type: boolean, description: Whether the content is private.}
        audience: {type: array, items: {type: string}, description: The users that the access rules allow to pull the content.}
        denial: {type: string, description: The reason why the content is denied to all clients.}
        sources:
          type: array
          items: {$ref: "#/components/schemas/ContentSource"}
          description: The upstreams from which the content is fetched.
        fetches:
          type: array
          items: {$ref: "#/components/schemas/Fetch"}
          description: The sources of up to 256 layers of an image, or of a module's zip. Absent for hosted content.
        holders: {type: array, items: {type: string}, description: The peers that have the content.}
        offline: {$ref: "#/components/schemas/OfflineItem", description: "The state in the whole site. Absent for a whole repository or module."}
        partial_holders:
          type: array
          items: {type: string}
          description: The peers that have only a part of the content, or another version of a tag. Absent if there are none.
        node: {type: string, description: "This node's name and zone, if it is in a cluster."}
        deleted: {type: string, format: date-time, description: "When the name was deleted, if it was hosted."}
        failures: {type: array, items: {$ref: "#/components/schemas/FailedRequest"}, description: Recent requests that failed.}

    Fetch:
      type: object
      description: Where a layer or a module zip has come from, or where it would come from.
      required: [name, cached]
      properties:
        name: {type: string, description: "A layer's digest, `zip`, or `image` for the layers of an image whose manifest is not cached."}
        size: {type: integer, description: The size in bytes.}
        cached: {type: boolean, description: Whether the node has it.}
        senders:
          type: array
          items: {$ref: "#/components/schemas/Source"}
          description: >-
            The sources that have sent bytes, the largest share first, with the measurements by which they were chosen. Absent if the
            node has no record of the download.
        method: {type: string, description: "`delta` or `chunks` if the content was rebuilt from less than its bytes."}
        reason:
          type: string
          description: >-
            Why the first sender was chosen: `no_holder`, `only_holder`, `neighbor`, `soonest`, `nearest`, `shared`, `followed`,
            `partial`, `outpaced`, `zone_order`, `metered`, `limited`, `failed_recently`, `fallback`, `copy` or `no_peers`. Without
            senders, it is `other_image` or `unknown`.
        explanation: {type: string, description: The reason as a sentence.}
        order:
          type: array
          items: {$ref: "#/components/schemas/Source"}
          description: For content that is not cached, up to 8 holders and the servers, in the order in which they would be asked.

    ContentSource:
      type: object
      description: An upstream of the content.
      required: [name, state]
      properties:
        name: {type: string, description: The upstream's name.}
        state: {type: string, description: "`up`, `down` with the reason, or `not asked yet` since the node's last start or reload."}

    FailedRequest:
      type: object
      description: A request that the node could not serve.
      required: [name, at, status, reason]
      properties:
        name: {type: string, description: The requested name as `edgenode ls` shows it. For a module it includes the file.}
        at: {type: string, format: date-time, description: The time of the request.}
        status: {type: integer, description: The HTTP status of the response.}
        reason: {type: string, description: The reason.}

    Pins:
      description: The pins of a node.
      type: object
      required: [pins]
      properties:
        pins: {type: array, items: {type: string}, description: The pinned patterns.}
        holds:
          type: array
          items: {$ref: "#/components/schemas/Hold"}
          description: The owners of the pins, and of the hosted names that any node or site uses.

    Hold:
      description: One owner's reason to keep the content that matches a pattern.
      type: object
      required: [pin, owner, nodes, local]
      properties:
        pin: {type: string, description: The pattern.}
        owner:
          type: string
          description: >-
            `an operator`, `warm --pin`, `[[warm]] NAME`, `[keep]`, `rollout NAME`, `published rollout NAME`,
            `vulnerability database`, or `a rollout or [keep]` for a site's report. Later releases may add others.
        nodes:
          type: array
          items: {type: string}
          description: The nodes or sites on which the owner uses the pattern, if it matches hosted content.
        local: {type: boolean, description: False if the owner is only on other nodes.}

    PinChange:
      description: The result of adding or removing a pin.
      type: object
      required: [changed]
      properties:
        changed: {type: boolean, description: False if the pin to remove did not exist.}

    ScanReport:
      type: object
      description: The cached modules that are vulnerable or outdated.
      required: [scanned, modules]
      properties:
        database_modified:
          type: string
          description: >-
            The time of the vulnerability database. Absent without a database, in which case vulnerabilities are
            unknown.
        scanned: {type: integer, description: The number of cached versions.}
        modules:
          type: array
          items: {$ref: "#/components/schemas/ScannedModule"}
          description: The vulnerable or outdated versions.

    ScannedModule:
      type: object
      description: A cached module version.
      required: [path, version]
      properties:
        path: {type: string, description: The module path.}
        version: {type: string, description: The cached version.}
        latest: {type: string, description: "The newest release that the node knows, if that is newer."}
        vulnerabilities:
          type: array
          items: {$ref: "#/components/schemas/Vulnerability"}
          description: The entries that affect the version. Absent without a database.

    Vulnerability:
      type: object
      description: An entry of the Go vulnerability database.
      required: [id]
      properties:
        id: {type: string, description: An ID such as `GO-2020-0001`.}
        summary: {type: string, description: The entry's summary.}
        fixed: {type: string, description: "The version that fixes it, if there is one."}

    LoginProvider:
      type: object
      description: An OIDC provider at which people sign in.
      required: [name, issuer, client, scopes]
      properties:
        name: {type: string, description: "The name of the `[[access.oidc]]` table."}
        issuer: {type: string, description: The issuer's URL.}
        client: {type: string, description: The OAuth client ID.}
        scopes: {type: array, items: {type: string}, description: The scopes to request.}
        discovery: {type: string, description: The table's `discovery_url`.}

    Login:
      type: object
      description: A new login.
      required: [token, user, expires]
      properties:
        token: {type: string, description: The login token.}
        user: {type: string, description: The user's name.}
        expires: {type: integer, description: "The expiry, in seconds since 1970."}
        groups:
          type: array
          items: {type: string}
          description: The user's groups. Absent if the provider has not reported them.
        warning: {type: string, description: "A problem with the login, such as a failed UserInfo request."}

    ReloadReport:
      type: object
      description: The result of reloading the configuration of a running node.
      required: [taken, needRestart]
      properties:
        taken:
          type: array
          items: {type: string}
          description: >-
            The changed sections and keys that were applied, such as `access` or `log.level`. `[bandwidth]` appears as
            `line`.
        needRestart:
          type: array
          items: {type: string}
          description: The changed sections and keys that take effect only after a restart.

    OfflineItem:
      type: object
      description: An image or module version, and whether the site can serve it without its upstreams.
      required: [kind, name, state, platforms, in_use, private]
      properties:
        kind: {type: string, enum: [image, module], description: The kind of content.}
        name: {type: string, description: "The name as `edgenode ls` shows it. That of a go.mod alone ends with `/go.mod`."}
        state: {type: string, enum: [safe, available, incomplete, unavailable, unknown], description: "The [offline state](copies.md#offline-states)."}
        reason: {type: string, description: "Why it is not safe, or that a tag serves its previous build."}
        remedy: {type: string, description: The command that fetches what is missing.}
        platforms: {type: array, items: {type: string}, description: The platforms for which an image can be pulled.}
        last_used: {type: string, format: date-time, description: Absent if no client is known to have requested this name.}
        in_use: {type: boolean, description: Whether it was used in the last 7 days.}
        private: {type: boolean, description: Whether it is private.}

    OfflineSummary:
      type: object
      description: How many of the images and modules in use the site can serve without its upstreams.
      required: [days, nodes, unknown, down]
      properties:
        days: {type: integer, description: How long content counts as used.}
        nodes: {type: integer, description: "The live nodes of the zone on this LAN, including this one."}
        images: {$ref: "#/components/schemas/OfflineCounts", description: Absent while the node is still counting.}
        modules: {$ref: "#/components/schemas/OfflineCounts", description: Absent while the node is still counting.}
        unknown: {type: array, items: {$ref: "#/components/schemas/UncountedNode"}, description: The live nodes whose content is not counted.}
        down: {type: array, items: {type: string}, description: The dead members of the zone.}

    OfflineCounts:
      type: object
      description: The numbers of images or module versions in use.
      required: [used, available, safe, unknown]
      properties:
        used: {type: integer, description: All of them.}
        available: {type: integer, description: "Those that can be pulled offline, including the safe ones."}
        safe: {type: integer, description: Those that can also be pulled after the loss of any one node.}
        unknown: {type: integer, description: Those whose state is unknown.}

    SiteTraffic:
      type: object
      description: The traffic of the site's live nodes, each since its start.
      required: [nodes, served_bytes, link_bytes, saved_bytes, unknown]
      properties:
        nodes: {type: integer, description: The number of nodes that are counted.}
        served_bytes: {type: integer, description: The content served to clients and other zones.}
        link_bytes: {type: integer, description: The WAN traffic in both directions.}
        saved_bytes: {type: integer, description: The content served less the WAN traffic spent on it.}
        unknown: {type: array, items: {$ref: "#/components/schemas/UncountedNode"}, description: The live nodes that are not counted.}

    Survival:
      type: object
      description: The bytes and names of the site that survive an outage together with the loss of any one node, whether or not their images are complete.
      required: [nodes, at_risk, unknown]
      properties:
        nodes: {type: integer, description: "The live nodes of the zone on this LAN, including this one."}
        total: {$ref: "#/components/schemas/ContentAmount", description: The content of the counted nodes. Absent if no node is counted.}
        surviving: {$ref: "#/components/schemas/ContentAmount", description: The part of `total` that survives.}
        at_risk: {type: array, items: {$ref: "#/components/schemas/ContentAtRisk"}, description: "The rest of `total`, by reason."}
        unknown: {type: array, items: {$ref: "#/components/schemas/UncountedNode"}, description: The nodes whose content is not counted.}

    ContentAmount:
      type: object
      description: An amount of distinct content.
      required: [bytes, names]
      properties:
        bytes: {type: integer, description: The size before deduplication.}
        names: {type: integer, description: "The number of tags, manifests, layers, module files, and checksum records and tiles."}

    ContentAtRisk:
      type: object
      description: Content that does not survive, for one reason.
      required: [reason, bytes, names]
      properties:
        reason:
          type: string
          description: "`copying`, `no_room`, `no_local_member`, `not_trusted`, `private`, `copying_off`, `older_release`, `hosted` or `prefetched`."
        bytes: {type: integer, description: The size before deduplication.}
        names: {type: integer, description: The number of names.}

    UncountedNode:
      type: object
      description: A node that is missing from a figure of the site.
      required: [node, reason]
      properties:
        node: {type: string, description: The node's display name.}
        reason: {type: string, description: Why it is not counted.}

    Connectivity:
      type: object
      description: The result of probing connectivity to and from one peer, for `edgenode doctor`.
      required: [node, address, there]
      properties:
        node: {type: string, description: The node's public key.}
        name: {type: string, description: The peer's display name.}
        address: {type: string, description: The node's cluster address.}
        there: {$ref: "#/components/schemas/Probe", description: The probe from this node to the peer.}
        back: {$ref: "#/components/schemas/Probe", description: The peer's probe to this node.}
        backFailure: {type: string, description: Why `back` is absent.}
        clockAhead: {type: number, description: The number of seconds by which the peer's clock is ahead of this node's.}
        gossipOverTCP: {type: boolean, description: Present if gossip with the peer uses TCP because UDP is blocked.}

    Probe:
      type: object
      description: A connectivity probe from one node to another.
      required: [streamFailure, clock]
      properties:
        datagram:
          $ref: "#/components/schemas/Duration"
          description: The response time for a datagram of the usual size. Absent if no response arrived.
        largestDatagram: {$ref: "#/components/schemas/Duration", description: The same for a datagram of the maximum size.}
        stream:
          $ref: "#/components/schemas/Duration"
          description: >-
            The time for a new connection, its handshake and one call. Absent if that failed, with the reason in
            `streamFailure`.
        streamFailure: {type: string, description: Why `stream` is absent. Otherwise empty.}
        silence:
          $ref: "#/components/schemas/Duration"
          description: The time since the target's last datagram when the probe was requested. Absent if none had arrived.
        clock: {type: number, description: "The time of the probing node, in seconds since 2001."}

    VerifySummary:
      type: object
      description: The result of verifying the whole store.
      required: [objects, bytes, damaged, isComplete]
      properties:
        objects: {type: integer, description: The number of verified objects.}
        bytes: {type: integer, description: Their size.}
        damaged:
          type: array
          items: {type: string}
          description: One line for each corrupt object. These objects are no longer served.
        isComplete: {type: boolean, description: False if verification was stopped early.}
        damagedOriginals: {type: integer, description: How many of the corrupt objects belong to hosted content or queued pushes.}
        hosted:
          $ref: "#/components/schemas/ControlHostedHealth"
          description: The health of hosted content after the verification.
        knowsPeers:
          type: boolean
          description: False if the node is a cluster member, but no peer could be asked for its replicas.
        bucket: {$ref: "#/components/schemas/BucketVerification", description: Absent without a bucket.}

    ControlHostedHealth:
      type: object
      description: "`HostedHealth` with field names in camel case."
      required: [isKnown, unconfigured, warnings]
      properties:
        isKnown:
          type: boolean
          description: >-
            False while a node that has just started asks its peers or reads its bucket. The next three lists are absent
            then.
        missing: {$ref: "#/components/schemas/ControlHostedList", description: Content of which some part is on no node.}
        unavailable:
          $ref: "#/components/schemas/ControlHostedList"
          description: Content of which some part is on no reachable node, but may be on an unreachable one.
        underReplicated:
          $ref: "#/components/schemas/ControlHostedList"
          description: Content that can be pulled, but has fewer replicas than its table asks for.
        unconfigured:
          $ref: "#/components/schemas/ControlHostedList"
          description: The repositories and modules that have content in the store but no table in the configuration.
        isUnconfiguredShared:
          type: boolean
          description: True if `unconfigured` lists content in a bucket, which other nodes may serve.
        logFailure:
          type: string
          description: The error, while changes from peers cannot be written to the log of hosted content.
        warnings:
          type: array
          items: {$ref: "#/components/schemas/Notice"}
          description: Settings that do not have the effect that they ask for.

    ControlHostedList:
      type: object
      description: "`HostedList` with field names in camel case."
      required: [total, items]
      properties:
        total: {type: integer, description: The length of the whole list.}
        items:
          type: array
          items: {$ref: "#/components/schemas/ControlHostedItem"}
          description: The first entries by name. The status has at most 20.

    ControlHostedItem:
      type: object
      description: "`HostedItem` with field names in camel case."
      required: [name]
      properties:
        name:
          type: string
          description: A tag, an untagged manifest or a module version; in `unconfigured`, a repository or a module path.
        replicas:
          type: integer
          description: The number of reachable nodes that store the least replicated part. Absent in `unconfigured`.
        wantedReplicas: {type: integer, description: The configured number of replicas.}

    BucketVerification:
      type: object
      description: The result of verifying a bucket.
      required: [objects, bytes, damaged, problems]
      properties:
        objects: {type: integer, description: The number of verified objects.}
        bytes: {type: integer, description: Their size.}
        damaged: {type: array, items: {type: string}, description: "One line for each loss, whether or not it was repaired."}
        problems:
          type: array
          items: {type: string}
          description: Why the verification is incomplete, or what needs an operator.

    CollectSummary:
      type: object
      description: The result of a garbage collection.
      required: [freedBytes, storeBytes, objects]
      properties:
        freedBytes: {type: integer, description: The bytes freed.}
        storeBytes: {type: integer, description: The size of the store.}
        objects: {type: integer, description: The number of objects that remain.}
        bucketWarning: {type: string, description: Why no garbage was collected in the bucket.}
        retention:
          $ref: "#/components/schemas/RetentionReport"
          description: Absent if no hosted registry has a retention policy.

    RetentionReport:
      type: object
      description: The result of a retention run, or of a dry run.
      required: [deleted, tags, manifests, bytes, skipped]
      properties:
        deleted:
          type: array
          items: {$ref: "#/components/schemas/RetentionEntry"}
          description: The first 10,000 deleted tags and manifests.
        tags: {type: integer, description: The number of deleted tags.}
        manifests: {type: integer, description: The number of deleted manifests.}
        bytes: {type: integer, description: The total size of the manifests and blobs that their repositories no longer need.}
        skipped:
          type: array
          items: {$ref: "#/components/schemas/RetentionEntry"}
          description: The repositories in which deletions were due but could not be made.
        unconfirmed:
          type: array
          items: {$ref: "#/components/schemas/RetentionEntry"}
          description: In a dry run, the repositories whose deletions would wait for confirmation.

    RetentionEntry:
      type: object
      description: A decision of a retention run.
      required: [name, reason]
      properties:
        name: {type: string, description: "A tag, a manifest or a repository."}
        reason: {type: string, description: The reason.}

    UndeleteReport:
      type: object
      description: The result of `edgenode undelete`.
      required: [restored, failed, warnings]
      properties:
        restored: {type: array, items: {type: string}, description: The restored names.}
        failed: {type: array, items: {type: string}, description: The reason for each name that could not be restored.}
        warnings: {type: array, items: {type: string}, description: Warnings for the operator.}

    UndeleteRequest:
      type: object
      description: The arguments of `edgenode undelete`.
      required: [isDryRun]
      properties:
        name: {type: string, description: "The image, repository or module. Omit it for all deleted content."}
        isDryRun: {type: boolean, description: Whether to report the result without changing anything.}

    RetentionRequest:
      type: object
      description: The arguments of `edgenode retention`.
      required: [isDryRun]
      properties:
        isDryRun: {type: boolean, description: Whether to report the result without changing anything.}
        forget: {type: string, description: "A peer to stop waiting for. If it is set, the policies are not applied."}
        isConfirmed: {type: boolean, description: "Whether large deletions are confirmed or, with `forget`, the release of that node's holds."}

    ImportSummary:
      type: object
      description: The result of an import.
      required: [source, stored, storedBytes, held, unverified, pinned, pinnedCount, refused, refusedCount, notes]
      properties:
        source: {type: string, description: "A description of the source, such as \"a bundle from edgenode-ed25519:...\"."}
        stored: {type: integer, description: The number of imported objects.}
        storedBytes: {type: integer, description: Their size.}
        held: {type: integer, description: The number of objects that were already cached.}
        unverified: {type: integer, description: The number of module files for which no checksum database record is available.}
        pinned:
          type: array
          items: {type: string}
          description: The files whose checksums were pinned. Later copies are verified against them.
        pinnedCount: {type: integer, description: The number of such files.}
        refused: {type: array, items: {type: string}, description: One line with the reason for each rejected item.}
        refusedCount: {type: integer, description: The number of rejected items.}
        notes: {type: array, items: {type: string}, description: Further notes for the user.}

    ImportRequest:
      type: object
      description: The arguments of `edgenode import`.
      required: [path, isPublic, trusted]
      properties:
        path: {type: string, description: The absolute path of a file or directory that the node can read.}
        name: {type: string, description: "The image name, which supplies or overrides the name in the source."}
        isPublic: {type: boolean, description: Whether content of otherwise unknown visibility is imported as public.}
        trusted:
          type: array
          items: {type: string}
          description: Keys trusted for this import, besides those of the configuration.

    ExportSummary:
      type: object
      description: A summary of what a bundle would contain.
      required: [objects, bytes, leftOut, leftOutBytes, refused, notes]
      properties:
        objects: {type: integer, description: The number of objects.}
        bytes: {type: integer, description: Their size.}
        leftOut: {type: integer, description: The number of objects that are omitted because the inventory lists them.}
        leftOutBytes: {type: integer, description: Their size.}
        deltas: {type: integer, description: The number of layers that are written as deltas.}
        deltaSavings: {type: integer, description: The bytes that the deltas save.}
        refused:
          type: array
          items: {type: string}
          description: The reasons why no bundle can be created, one line for each missing or private item.
        notes: {type: array, items: {type: string}, description: Notes for the operator.}

    ExportRequest:
      type: object
      description: The arguments of `edgenode export`.
      required: [images, modules, modFiles, platforms, includesPrivate, isIncomplete]
      properties:
        images:
          type: array
          items: {type: string}
          description: The images as users write them, such as `nginx:1.27` or `quay.io/team/app@sha256:...`.
        modules:
          type: array
          items: {type: string}
          description: The `module@version` entries to export with all of their files.
        modFiles:
          type: array
          items: {type: string}
          description: The `module@version` entries for which only the go.mod is needed, as in a go.sum.
        platforms:
          type: array
          items: {type: string}
          description: The platforms to export from an index. If empty, all cached platforms are exported.
        namedPlatforms:
          type: object
          additionalProperties: {type: array, items: {type: string}}
          description: The platforms that must be cached and are always exported, by the entry of `images`.
        includesPrivate: {type: boolean, description: Whether private content may be exported.}
        isIncomplete: {type: boolean, description: "Whether to silently omit content that is not cached, instead of failing."}
        inventory:
          type: string
          description: The absolute path of the target's inventory file, which the node must be able to read.
        usesDeltas: {type: boolean, description: Whether layers may be written as deltas against those in the inventory.}
        rollout: {type: string, description: The name of a rollout to export with its content.}
        includesVulnDB: {type: boolean, description: Whether to export the Go vulnerability database.}
        withDependencies:
          type: array
          items: {type: string}
          description: The entries of `modules` whose cached dependencies are exported too.

    RestoreReport:
      type: object
      description: The result of a restore.
      required: [pushed, refused, notes]
      properties:
        pushed: {type: array, items: {type: string}, description: The names that were pushed.}
        refused: {type: array, items: {type: string}, description: The reason for each name that was not restored.}
        notes: {type: array, items: {type: string}, description: Notes for the operator.}

    WorkProgress:
      type: object
      description: The progress of a long operation on the store.
      required: [done, bytes]
      properties:
        done: {type: integer, description: The number of finished objects.}
        total: {type: integer, description: "The number of all objects, if it is known."}
        bytes: {type: integer, description: The bytes finished so far.}

    ProgressLine:
      description: A line that reports progress.
      type: object
      required: [progress]
      properties:
        progress: {$ref: "#/components/schemas/WorkProgress"}

    FailureLine:
      description: A line that reports a failure.
      type: object
      required: [error]
      properties:
        error: {type: string, description: The cause.}
        status: {type: integer, description: The exit status of the corresponding command.}

    Duration:
      description: A number of attoseconds, as its high and low 64 bits.
      type: array
      items: {type: integer}
      minItems: 2
      maxItems: 2
