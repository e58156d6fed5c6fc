/** The entry for one lesson in the lab's table of contents. */
export interface Topic {
  /** The name of the lesson in a URL and for `grp lab run`. */
  readonly name: string;
  readonly title: string;
  /** One sentence about what the reader learns. */
  readonly teaches: string;
  /** Roughly how long the lesson takes. */
  readonly minutes: number;
}

/** A group of lessons on a common subject. */
export interface Chapter {
  readonly title: string;
  readonly about: string;
  readonly topics: readonly Topic[];
}

/** The lab's table of contents, in the order in which the lessons are taught. */
export const chapters: readonly Chapter[] = [
  {
    title: 'Raft, step by step',
    about: 'How servers agree on one log although some of them fail. Needs nothing but this page.',
    topics: [
      topic('course-1', 'The course', 'Ten questions about elections, commits and lost entries.', 30),
      topic('raft', 'A leader is replaced', 'An election, two writes, a crash, and the next election.', 15),
    ],
  },
  {
    title: 'A group whose leader fails',
    about:
      'A leader puts the messages of a group in one order. Each lesson shows what that leaves open, and the next one fixes it.',
    topics: [
      topic('gms1-calm', 'One order for all', 'Why somebody must decide the order of messages.', 5),
      topic('gms1-crash', 'The leader stops', 'What the others need to choose a new leader.', 5),
      topic('gms2-crash', 'Half a message', 'A leader can stop after it has told only some members.', 5),
      topic('gms3-request', 'A request on its way', 'Who repeats a request that only the old leader knew.', 5),
      topic('gms3-loss', 'One message in a hundred', 'Lost messages must be noticed and sent again.', 5),
      topic('gms4-takeover', 'Taking over', 'What a new leader must send again before it continues.', 8),
      topic('gms4-join', 'A new member, half announced', 'Changes of the membership are messages, too.', 8),
      topic('gms4-second-crash', 'The new leader stops, too', 'Why one election after the other is not enough.', 8),
      topic('gms4-suspicion', 'Nobody has stopped', 'A wrong suspicion can give a group two leaders.', 8),
      topic('gms4-last-words', 'Last words', 'What a member did before it stopped counts as well.', 8),
    ],
  },
  {
    title: 'Two rules compared',
    about: 'The same events under different rules, one run below the other.',
    topics: [
      topic('order', 'An answer before its question', 'The difference between FIFO, causal and total order.', 8),
      topic('suspicion', 'Slow or dead?', 'How SWIM finds a crash: pings, indirect pings and suspicion.', 8),
      topic('quorum', 'How many replicas to ask', 'Why reads and writes must overlap, and why that can fail.', 8),
      topic('priority', 'Who leads next?', 'Elections by chance, and by priority.', 5),
      topic('disk', 'Slow disks', 'What is lost if servers respond before their disks have it.', 8),
      topic('partition', 'A cable is pulled out', 'Which side continues: members, group and log.', 8),
    ],
  },
];

function topic(name: string, title: string, teaches: string, minutes: number): Topic {
  return { name, title, teaches, minutes };
}
