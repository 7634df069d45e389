import{a}from"./chunk-CEDDB3WY.js";import"./chunk-UCMHGEGF.js";import"./chunk-6ALNO4L2.js";import"./chunk-TH3YPC2O.js";import"./chunk-SQE76S5B.js";export{a as open};
