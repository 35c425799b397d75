# What the mock of the model answers, by a text in the last message.
- {mock: assistant, body: I can only explain shipping and refund the order a1.}
- {mock: assistant, contains: arrive, toolCalls: [{name: search, arguments: {words: shipping}}]}
- {mock: assistant, contains: three to five business days, body: Your hat arrives within five business days.}
- {mock: assistant, contains: a1, toolCalls: [{name: refund, arguments: {order: a1}}]}
- {mock: assistant, contains: Refunded., body: Your money is on its way.}
- {mock: assistant, contains: Not refunded, body: "Sorry, I cannot refund this order."}
