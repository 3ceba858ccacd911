# Files for the exporter, one after the other, for the beans in beans.txt. The first has no rules.
---
lowercaseOutputName: yes
lowercaseOutputLabelNames: false
lowercaseOutputLabelNames: true
rules:
  - {pattern: 'lab.(\w+)<type=(.+), name=(.+)PerSec, (.+)=(.+)><>Count', name: lab_$1_$3_total, type: COUNTER, labels: {$4: $5}}
  - {pattern: 'name=(?<what>\w+)PerSec\><>Count', name: 'lab_all__${what}', type: COUNTER, help: of $1}
  - {pattern: 'request=(.+)><>(\d+)thPercentile', name: lab:seconds, valueFactor: 0.001, labels: {Re-Quest: $1, quantile: 0.$2, none: ''}}
  - {pattern: 'client-id=(.+)><>([\w-.]+):', name: lab_$2, type: GAUGE, labels: {1st: $1}}
  - {pattern: 'name=State', name: ''}
  - {pattern: 'lab.server<type=(?!Topics)'}
  - {pattern: 'lab.Quorum', attrNameSnakeCase: true, valueFactor: 10}
---
rules:
  - {pattern: 'name=State><>Value: 3', name: lab_running, value: 1}
  - {pattern: 'name=(\w+)><>Value: \d+', name: lab_natural_$1}
  - &text {pattern: 'name=(ClusterId)><>Value: (.+)', name: lab_text_info, value: '1', labels: {$1: $2}}
  - {<<: *text, pattern: '<>(OneMinuteRate|throttle-time|byte-total): (.+)'}
  - {<<: *text, pattern: '<>(Leader): (.+)', cache: true}
  - {pattern: 'topic=(.+)><>Count: (\d+)', name: lab_doubled, value: $2, valueFactor: 2, labels: {topic: $1}}
  - {pattern: 'request=(.+)><>Count', name: lab_no_number, value: $1}
---
rules:
  - {pattern: 'topic=.+><>Count', name: lab_twice, value: 1, labels: {a: b}}
  - {pattern: 'name=State', name: lab_mixed, type: COUNTER, labels: {a: b}}
  - {pattern: 'name=ControllerId', name: lab_mixed, type: GAUGE}
---
whitelistObjectNames: ['lab.s*r:name=Bytes*,type=Topic?,*', 'lab.network:type=Requests', '*:name1=replica.*,name0=*', '*:client-id="a,*",*']
blacklistObjectNames: ['lab.*:*,topic=logs']
---
includeObjectNames: ['lab.network:*', 'lab.server:type=Server,*']
whitelistObjectNames: ['lab.Quorum:*']
excludeObjectNames: ['lab.server:type=Server,name=State']
excludeObjectNameAttributes:
  'lab.network:name=TotalTimeMs,type=Requests,request=Produce': [Count]
  'lab.server:*': [Value]
---
rules: []
