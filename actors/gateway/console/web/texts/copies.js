// Whether everybody has the same data: [English, Chinese].
export default {
  'copy.state.in_step': ['In step', '同步正常'],
  'copy.state.behind': ['Behind', '落后'],
  'copy.state.behind.time': ['Behind by {time}', '落后 {time}'],
  'copy.state.unknown': ['Unknown', '状态未知'],
  'copy.state.waiting': ['Waits for a person', '待人工处理'],
  'copy.state.differing': ['Differs', '数据不一致'],
  'copy.state.differing.count': ['{n} {n|record differs|records differ}', '{n} 条记录不一致'],
};
